//! Saving images to archives, and giving them further names.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};

use tar::{Builder, Header};
use tracing::info;

use super::StoreError;
use super::core::Core;
use crate::disk::fs::FsError;
use crate::disk::scratch::Scratch;
use crate::pull::push::Blobs;
use crate::rules::digest::{Digest, ImageId};
use crate::rules::document::{self, Descriptor};
use crate::rules::index::{Index, Needs, Record, TagOrigin};
use crate::rules::lookup::Target;
use crate::rules::reference::Reference;
use crate::rules::saved::{Saved, blob_path, documents};

/// Says why images were not saved.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    /// The archive's reader has gone, or its disk is full.
    #[error("cannot write the image archive")]
    Write(#[source] io::Error),
    /// The store failed, or lacks an image.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<FsError> for SaveError {
    fn from(error: FsError) -> Self {
        Self::Store(error.into())
    }
}

/// Is an image on its way out of the store.
pub(crate) struct Sending {
    pub id: ImageId,
    pub digest: Digest,
    pub manifest: Vec<u8>,
    pub media_type: String,
    pub blobs: Blobs,
    /// Keeps all of it.
    _scratch: Scratch,
}

impl Core {
    /// Writes images to an archive. One that is asked for by a name has this name there, others have none.
    pub(crate) fn save(&self, queries: &[String], archive: impl Write) -> Result<(), SaveError> {
        let scratch = self.begin()?;
        let index = self.catalog.read().map_err(StoreError::from)?;
        let mut wanted: BTreeMap<ImageId, (Digest, &Record, BTreeSet<Reference>)> = BTreeMap::new();
        for query in queries {
            let (manifest, record, name) = self.meant(&index, query)?;
            let (.., names) = wanted.entry(record.id).or_insert((manifest, record, BTreeSet::new()));
            names.extend(name.filter(|name| name.tag().is_some()));
        }
        let mut needs = Needs::default();
        for (manifest, record, _) in wanted.values() {
            needs.blobs.extend(record.layers.iter().map(|layer| layer.blob).chain([*manifest, record.id.0]));
        }
        // Whatever is removed meanwhile, its content stays until this has ended.
        self.need(&scratch, &needs)?;
        let images =
            wanted.into_values().map(|(manifest, record, names)| self.saved(manifest, record, names));
        let images = images.collect::<Result<Vec<_>, StoreError>>()?;
        let mut archive = Builder::new(archive);
        for blob in needs.blobs {
            let content = self.blobs.reader(blob)?;
            let size = content.metadata().map_err(FsError::at("stat", &self.blobs.path(blob)))?.len();
            add(&mut archive, &blob_path(blob), size, content)?;
        }
        for (path, bytes) in documents(&images) {
            add(&mut archive, path, bytes.len() as u64, bytes.as_slice())?;
        }
        archive.into_inner().and_then(|mut archive| archive.flush()).map_err(SaveError::Write)?;
        info!(images = images.len(), "images saved");
        Ok(())
    }

    /// Returns an image that is to be sent somewhere. Its content stays until that is dropped.
    pub(crate) fn sending(&self, query: &str) -> Result<Sending, StoreError> {
        let scratch = self.begin()?;
        let index = self.catalog.read()?;
        let (manifest, record, _) = self.meant(&index, query)?;
        let blobs: Vec<Digest> = record.layers.iter().map(|layer| layer.blob).chain([record.id.0]).collect();
        let needs = Needs { blobs: blobs.iter().copied().chain([manifest]).collect(), ..Needs::default() };
        self.need(&scratch, &needs)?;
        let bytes = self.blobs.read(manifest)?;
        Ok(Sending {
            id: record.id,
            media_type: document::media_type(&bytes).unwrap_or_default(),
            digest: manifest,
            manifest: bytes,
            blobs: blobs.into_iter().map(|blob| (blob, self.blobs.path(blob))).collect(),
            _scratch: scratch,
        })
    }

    /// Gives an image a further name, which moves from whatever had it before.
    pub(crate) fn tag(&self, query: &str, name: &Reference) -> Result<(), StoreError> {
        let lock = self.lock()?;
        let mut index = Index::clone(&*self.catalog.read()?);
        let (manifest, record, _) = self.meant(&index, query)?;
        index.add(manifest, record.clone(), std::slice::from_ref(name));
        index.set_origin(name, TagOrigin::Local);
        let scratch = self.scratch(&lock)?;
        self.catalog.replace(&lock, &scratch, &index)?;
        info!(%query, %name, "image tagged");
        Ok(())
    }

    /// Records that a registry or the cluster has `manifest` under `name`, unless the image was removed during the push.
    pub(crate) fn record_push(
        &self,
        name: &Reference,
        id: ImageId,
        manifest: Digest,
        origin: fn(Digest) -> TagOrigin,
    ) -> Result<(), StoreError> {
        let lock = self.lock()?;
        let mut index = Index::clone(&*self.catalog.read()?);
        let Some((stored, record)) = index.image(id) else { return Ok(()) };
        index.add(stored, record.clone(), &[name.at(manifest)]);
        // The tag may have moved to another image during the push.
        if index.named(name).is_some_and(|(_, record)| record.id == id) {
            index.set_origin(name, origin(manifest));
        }
        Ok(self.catalog.replace(&lock, &self.scratch(&lock)?, &index)?)
    }

    /// Returns the image that a query means, and the name if it is one.
    fn meant<'a>(
        &self,
        index: &'a Index,
        query: &str,
    ) -> Result<(Digest, &'a Record, Option<Reference>), StoreError> {
        let missing = || StoreError::NotFound { query: query.to_owned() };
        let (found, name) = match self.find(index, query)?.ok_or_else(missing)? {
            Target::Name(name, _) => (index.named(&name), Some(name)),
            Target::Id(id) => (index.image(id), None),
        };
        let (manifest, record) = found.ok_or_else(missing)?;
        Ok((manifest, record, name))
    }

    fn saved(
        &self,
        manifest: Digest,
        record: &Record,
        names: BTreeSet<Reference>,
    ) -> Result<Saved, StoreError> {
        let bytes = self.blobs.read(manifest)?;
        Ok(Saved {
            manifest: Descriptor {
                media_type: document::media_type(&bytes).unwrap_or_default(),
                digest: manifest,
                size: bytes.len() as u64,
                annotations: None,
                platform: None,
            },
            config: record.id.0,
            layers: record.layers.iter().map(|layer| layer.blob).collect(),
            names: names.into_iter().collect(),
        })
    }
}

fn add(
    archive: &mut Builder<impl Write>,
    path: &str,
    size: u64,
    content: impl Read,
) -> Result<(), SaveError> {
    let mut header = Header::new_gnu();
    header.set_size(size);
    header.set_mode(0o644);
    archive.append_data(&mut header, path, content).map_err(SaveError::Write)
}
