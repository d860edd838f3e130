//! Access to the image store for serving its content to other nodes, and for publishing it to the cluster.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use proto::content_digest::ContentDigest;

use super::{ImageStore, StoreError};
use crate::disk::fs::FsError;
use crate::disk::partial;
use crate::replicas::ReplicaStore;
use crate::rules::digest::{Digest, ImageId};
use crate::rules::index::TagOrigin;
use crate::rules::reference::Reference;

/// An image whose blobs have been put into a replica store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exported {
    /// The digest and size of the manifest.
    pub manifest: (ContentDigest, u64),
    /// The type of the manifest.
    pub media_type: String,
    /// The digests and sizes of the config and then the layers.
    pub blobs: Vec<(ContentDigest, u64)>,
}

impl ImageStore {
    /// Returns the file of a complete blob.
    pub fn blob_file(&self, digest: Digest) -> Option<PathBuf> {
        Some(self.core.blobs.path(digest)).filter(|path| path.is_file())
    }

    /// Opens a blob, or the file into which it is being downloaded. That file keeps its inode when it is complete.
    pub fn open_blob(&self, digest: Digest) -> io::Result<File> {
        let complete = || File::open(self.core.blobs.path(digest));
        // The download can complete between the first two attempts.
        complete().or_else(|_| File::open(partial::path(&self.core.root, digest))).or_else(|_| complete())
    }

    /// Returns whether a blob is part of an image of a repository, such as `docker.io/library/nginx`.
    pub async fn is_in_repository(&self, repository: String, blob: Digest) -> Result<bool, StoreError> {
        self.run(move |core| Ok(core.catalog.read()?.is_in_repository(&repository, blob))).await
    }

    /// Returns the manifest of a tag that was loaded or set on this node, and not pushed since.
    pub async fn local_manifest(&self, tag: &Reference) -> Result<Option<Digest>, StoreError> {
        let tag = tag.clone();
        self.run(move |core| {
            let index = core.catalog.read()?;
            let is_local = index.origin(&tag) == Some(TagOrigin::Local);
            Ok(index.named(&tag).filter(|_| is_local).map(|(manifest, _)| manifest))
        })
        .await
    }

    /// Returns the digest that a tag had in the cluster's catalog, if that is where it came from.
    pub async fn catalog_digest(&self, tag: &Reference) -> Result<Option<Digest>, StoreError> {
        Ok(match self.origin(tag).await? {
            Some(TagOrigin::Cluster(digest)) => Some(digest),
            _ => None,
        })
    }

    /// Records that the cluster's catalog has an exported image under `name`, which is then no longer a local tag.
    pub async fn record_cluster_push(&self, name: &Reference, image: &Exported) -> Result<(), StoreError> {
        let sha256 = |(digest, _): &(ContentDigest, u64)| digest.as_str().parse::<Digest>().ok();
        let Some((config, manifest)) = image.blobs.first().and_then(sha256).zip(sha256(&image.manifest))
        else {
            return Ok(());
        };
        let name = name.clone();
        self.run(move |core| core.record_push(&name, ImageId(config), manifest, TagOrigin::Cluster)).await
    }

    /// Puts an image's manifest, config and layers into a replica store. `image` is a name or an ID.
    pub async fn export(
        &self,
        image: impl ToString,
        replicas: &ReplicaStore,
    ) -> Result<Exported, StoreError> {
        let (query, replicas) = (image.to_string(), replicas.clone());
        self.run(move |core| {
            let image = core.sending(&query)?;
            let import = |digest: Digest| -> Result<_, FsError> {
                replicas.import(&digest.into(), &core.blobs.path(digest))?;
                Ok((ContentDigest::from(digest), core.blobs.size(digest)?))
            };
            let layers = image.blobs.iter().map(|(digest, _)| *digest).filter(|digest| *digest != image.id.0);
            let blobs = [image.id.0].into_iter().chain(layers).map(&import).collect::<Result<Vec<_>, _>>()?;
            // Copies across file systems can take longer than the grace period.
            for (digest, _) in &blobs {
                replicas.renew(digest);
            }
            Ok(Exported { manifest: import(image.digest)?, media_type: image.media_type.clone(), blobs })
        })
        .await
    }
}
