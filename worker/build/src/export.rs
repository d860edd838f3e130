//! Puts the target stage into the image store. Only its own layers are compressed, each once.

use crate::{
    BuildError, Built,
    cache::Lease,
    files,
    solve::{Solved, Solver},
};
use build_core::{
    cache::Blob,
    image::{self, Addition, MANIFEST_TYPE},
    plan::{Source, Step},
};
use futures::future::join_all;
use proto::blocking;
use serde_json::{Map, json};
use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};
use worker_images::{Digest, ImageId};

fn blob_path(lease: &Lease, blob: &Blob) -> PathBuf {
    lease.directory.join(format!("blob-{}", hex::encode(blob.digest)))
}

/// Completes an OCI layout whose `blobs/sha256` has the new layers of an image.
pub(crate) fn write_layout(layout: &Path, config: &[u8], manifest: &[u8]) -> io::Result<()> {
    for document in [config, manifest] {
        fs::write(layout.join("blobs/sha256").join(Digest::of(document).hex()), document)?;
    }
    let entry = json!({ "mediaType": MANIFEST_TYPE, "digest": Digest::of(manifest), "size": manifest.len() });
    fs::write(layout.join("index.json"), json!({ "schemaVersion": 2, "manifests": [entry] }).to_string())
}

impl Solver<'_> {
    pub(crate) async fn export(&self, solved: &[Solved]) -> Result<Built, BuildError> {
        let (mut steps, mut source) =
            (Vec::<(&Step, &Option<Lease>)>::new(), &Source::Stage(solved.len() - 1));
        while let Source::Stage(index) = *source {
            steps.splice(0..0, self.plan.stages[index].steps.iter().zip(&solved[index].records));
            source = &self.plan.stages[index].base;
        }
        let context = match source {
            Source::Context(_) => self.snapshot(source).await?.into_leases(),
            _ => Vec::new(),
        };
        let history = context.iter().map(|lease| ("FROM context", Some(lease)));
        let history = Vec::from_iter(
            history.chain(steps.iter().map(|(step, lease)| (&*step.created_by, lease.as_ref()))),
        );

        let epoch = self.source_date_epoch()?;
        let blobs = join_all(history.iter().map(|(_, lease)| self.blob(*lease, epoch))).await;
        let (mut additions, mut links) = (Vec::new(), Vec::new());
        for ((created_by, lease), blob) in history.into_iter().zip(self.build.first_cause(blobs)?) {
            let seconds = epoch.or(lease.map(|lease| lease.record.created_at / 1000));
            let created = seconds.and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
            additions.push(Addition { created_by, created: created.map(|time| time.to_string()), blob });
            links.extend(
                lease.zip(blob).map(|(lease, blob)| (hex::encode(blob.digest), blob_path(lease, &blob))),
            );
        }
        let base = if let Source::Image(request) = source { self.images.get(request) } else { None };
        let config = image::config(
            self.plan.config.clone(),
            base.map_or(&Map::new(), |base| &base.config),
            &additions,
        );
        let id = ImageId(Digest::of(&config));
        let manifest = image::manifest(
            (&id.0.to_string(), config.len()),
            base.map_or(&[], |base| &base.layers),
            &additions,
        );
        let built = Built { id, manifest: Digest::of(&manifest), source_key: self.source_key() };

        let store = &self.build.job.store;
        let stored = store.resolve(&id.to_string()).await.map_err(BuildError::other)?;
        if stored.is_none_or(|image| image.manifest != built.manifest) {
            // An OCI layout may omit the layers that the store has.
            let layout = self.build.scratch.data.clone();
            let mut write = move || -> io::Result<()> {
                let blobs = layout.join("blobs/sha256");
                fs::create_dir_all(&blobs)?;
                links.sort();
                links.dedup_by(|a, b| a.0 == b.0);
                links.iter().try_for_each(|(name, path)| symlink(path, blobs.join(name)))?;
                write_layout(&layout, &config, &manifest)
            };
            blocking(move || write().map_err(BuildError::other)).await?;
            store.load_layout(&self.build.scratch.data).await.map_err(BuildError::other)?;
        }
        Ok(built)
    }

    pub(crate) fn source_date_epoch(&self) -> Result<Option<i64>, BuildError> {
        let Some(text) =
            self.build.job.options.build_args.get("SOURCE_DATE_EPOCH").filter(|text| !text.is_empty())
        else {
            return Ok(None);
        };
        let seconds = text.parse().ok().filter(|seconds| jiff::Timestamp::from_second(*seconds).is_ok());
        let invalid =
            || BuildError::Invalid(format!("invalid SOURCE_DATE_EPOCH `{text}`: use seconds since 1970"));
        seconds.map(Some).ok_or_else(invalid)
    }

    /// Returns the archive of a layer that has content.
    async fn blob(
        &self,
        lease: Option<&Lease>,
        max_modified_at: Option<i64>,
    ) -> Result<Option<Blob>, BuildError> {
        let Some(lease) = lease.filter(|lease| !lease.record.is_empty) else { return Ok(None) };
        if let Some(blob) = lease.record.blob.filter(|blob| blob.max_modified_at == max_modified_at) {
            return Ok(Some(blob));
        }
        let _permit = self.build.commands.acquire().await;
        let (draft, layer, cancel) = (self.build.cache.draft()?, lease.clone(), self.build.cancel.clone());
        let blob = blocking(move || {
            let partial = draft.data.join("blob");
            let packed =
                files::pack(&layer.data(), &partial, max_modified_at, &cancel).map_err(BuildError::other)?;
            let blob =
                Blob { diff_id: packed.diff_id, digest: packed.digest, size: packed.size, max_modified_at };
            fs::rename(&partial, blob_path(&layer, &blob)).map_err(BuildError::at(&layer.directory))?;
            drop(draft);
            Ok(blob)
        })
        .await?;
        self.build.cache.update(lease, |record| {
            // An archive with other times stays until the record is evicted, because another build may be reading it.
            let replaced = record.blob.replace(blob).filter(|old| old.digest != blob.digest);
            record.size_bytes += replaced.map_or(0, |old| old.size);
        });
        Ok(Some(blob))
    }
}
