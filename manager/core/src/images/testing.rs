//! Builders of catalog changes for tests.

use crate::state::records::{catalog::Manifest, catalog_change::CatalogChange};
use proto::{
    content_digest::{Algorithm, ContentDigest},
    model::NodeId,
};

/// Returns the digest of a made-up blob.
pub fn digest(name: &str) -> ContentDigest {
    ContentDigest::of(Algorithm::Sha256, name.as_bytes())
}

/// Returns the changes that push a manifest with its blobs through `node`.
pub fn push(
    node: NodeId,
    repository: &str,
    tag: Option<&str>,
    name: &str,
    manifest: Manifest,
) -> Vec<CatalogChange> {
    let (repository, own) = (repository.to_owned(), digest(name));
    let add = |blob: &ContentDigest| CatalogChange::AddBlob {
        repository: repository.clone(),
        digest: blob.clone(),
        size: 100,
        node,
    };
    let mut changes: Vec<_> = manifest.blobs.iter().chain([&own]).map(add).collect();
    changes.push(CatalogChange::PutManifest {
        repository,
        digest: own,
        manifest,
        tag: tag.map(str::to_owned),
    });
    changes
}

/// Returns an image manifest with these blobs.
pub fn image(blobs: &[&str]) -> Manifest {
    Manifest {
        media_type: "application/vnd.oci.image.manifest.v1+json".to_owned(),
        blobs: blobs.iter().copied().map(digest).collect(),
        ..Manifest::default()
    }
}
