//! The image catalog. Its field names are a stored format.

use proto::{
    content_digest::ContentDigest,
    image_reference::{CLUSTER_REGISTRY, DEFAULT_TAG, Parts, canonical_name},
    model::{NodeId, Timestamp},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The number of copies of each blob.
pub const REPLICAS: usize = 3;

/// The images that the cluster stores: those pushed to its registry, and those published from a manager's image store.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Catalog {
    /// By name with registry, such as `shoal.internal/app` or `docker.io/library/app`.
    pub repositories: BTreeMap<String, Arc<Repository>>,
    /// The content of all repositories, including the manifests.
    pub blobs: BTreeMap<ContentDigest, Arc<Blob>>,
    /// The nodes whose replica store may not be empty.
    pub stores: BTreeSet<NodeId>,
}

/// The content under one name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Repository {
    /// Each points to an entry of `manifests`.
    pub tags: BTreeMap<String, ContentDigest>,
    /// Image manifests, indexes and artifacts.
    pub manifests: BTreeMap<ContentDigest, Arc<StoredManifest>>,
    /// Recently uploaded or mounted blobs, which no manifest may refer to yet, with the time of the upload.
    pub uploads: BTreeMap<ContentDigest, Timestamp>,
}

/// The references in a manifest or index.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    /// The `Content-Type` that it is served with.
    pub media_type: String,
    /// The config, then the layers. Empty for an index.
    pub blobs: Vec<ContentDigest>,
    /// The manifests of an index.
    pub children: Vec<ContentDigest>,
    /// The manifest that this one is attached to, which need not exist.
    pub subject: Option<ContentDigest>,
}

/// A manifest in a repository.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredManifest {
    /// Its references.
    pub manifest: Manifest,
    /// When it was last pushed or published.
    pub pushed_at: Timestamp,
}

/// A blob and its locations.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Blob {
    /// In bytes.
    pub size: u64,
    /// The nodes that have synced it to their replica store.
    pub replicas: BTreeSet<NodeId>,
}

/// A reference in canonical form.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImageName {
    /// With its registry.
    pub repository: String,
    /// The tag or the digest.
    pub target: Target,
}

/// Identifies a manifest within a repository.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// By tag.
    Tag(String),
    /// By digest.
    Digest(ContentDigest),
}

impl ImageName {
    /// Normalizes the image of a spec. A digest overrides a tag. Returns `None` if the digest is invalid.
    pub fn parse(reference: &str) -> Option<Self> {
        let Parts { name, tag, digest } = Parts::split(reference);
        let target = match digest {
            Some(digest) => Target::Digest(digest.parse().ok()?),
            None => Target::Tag(tag.unwrap_or(DEFAULT_TAG).to_owned()),
        };
        Some(Self { repository: canonical_name(name), target })
    }
}

/// Whether a repository belongs to the cluster's registry.
pub fn is_internal(repository: &str) -> bool {
    repository.split_once('/').is_some_and(|(registry, _)| registry == CLUSTER_REGISTRY)
}

impl Catalog {
    /// Whether nothing is stored, and nothing is left to delete from nodes.
    pub fn is_empty(&self) -> bool {
        self.repositories.is_empty() && self.blobs.is_empty() && self.stores.is_empty()
    }

    /// Looks up the manifest that a reference names.
    pub fn resolve(&self, name: &ImageName) -> Option<(&ContentDigest, &StoredManifest)> {
        self.repositories.get(&name.repository)?.resolve(&name.target)
    }

    /// Looks up a blob or manifest, if it is in the given repository.
    pub fn blob_in(&self, repository: &str, digest: &ContentDigest) -> Option<&Blob> {
        self.repositories.get(repository).filter(|repository| repository.contains(digest))?;
        self.blobs.get(digest).map(Arc::as_ref)
    }

    /// Returns a manifest's own blob and all blobs that it refers to, directly or through other manifests.
    pub fn content(&self, repository: &str, manifest: &ContentDigest) -> Vec<&Blob> {
        let digests = self.repositories.get(repository).map(|repository| repository.closure(manifest));
        digests.into_iter().flatten().filter_map(|digest| self.blobs.get(digest).map(Arc::as_ref)).collect()
    }
}

impl Repository {
    /// Looks up a manifest.
    pub fn resolve(&self, target: &Target) -> Option<(&ContentDigest, &StoredManifest)> {
        let digest = match target {
            Target::Tag(tag) => self.tags.get(tag)?,
            Target::Digest(digest) => digest,
        };
        self.manifests.get_key_value(digest).map(|(digest, stored)| (digest, stored.as_ref()))
    }

    /// Whether a blob was uploaded to this repository, or is part of one of its manifests.
    pub fn contains(&self, digest: &ContentDigest) -> bool {
        self.uploads.contains_key(digest) || self.refers_to(digest)
    }

    pub(crate) fn refers_to(&self, digest: &ContentDigest) -> bool {
        self.manifests.contains_key(digest)
            || self.manifests.values().any(|stored| stored.manifest.blobs.contains(digest))
    }

    /// Returns the digests of a manifest and of everything below it.
    pub fn closure(&self, manifest: &ContentDigest) -> BTreeSet<&ContentDigest> {
        let (mut manifests, mut blobs, mut queue) = (BTreeSet::new(), BTreeSet::new(), vec![manifest]);
        while let Some(next) = queue.pop() {
            if let Some((digest, stored)) = self.manifests.get_key_value(next)
                && manifests.insert(digest)
            {
                blobs.extend(&stored.manifest.blobs);
                queue.extend(&stored.manifest.children);
            }
        }
        blobs.append(&mut manifests);
        blobs
    }
}
