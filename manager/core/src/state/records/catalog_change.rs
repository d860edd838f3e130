//! Changes to the catalog. They are validated when they are applied, so concurrent pushes, deletions and garbage collection
//! are ordered by the Raft log alone.

use super::{
    catalog::{Blob, Catalog, ImageName, Manifest, REPLICAS, Repository, StoredManifest, Target},
    catalog_collection::{self, images_in_use},
};
use crate::state::State;
use proto::{
    content_digest::ContentDigest,
    model::{NodeId, Timestamp},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// The maximum number of blobs and manifests. The list of their digests must fit into one RPC.
const BLOBS_MAX: usize = 25_000;
/// The maximum number of repositories, and of tags in each.
const NAMES_MAX: usize = 5_000;

/// One change to the catalog. Variants and fields are a stored format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum CatalogChange {
    /// Records a blob or the bytes of a manifest, which `node` has verified and synced.
    AddBlob { repository: String, digest: ContentDigest, size: u64, node: NodeId },
    /// Makes a blob of the repository `from` available in another one.
    MountBlob { repository: String, digest: ContentDigest, from: String },
    /// Adds a manifest, and optionally points a tag at it. Its bytes and everything it refers to must be in the repository.
    PutManifest { repository: String, digest: ContentDigest, manifest: Manifest, tag: Option<String> },
    /// Removes a tag that no service uses.
    DeleteTag { repository: String, tag: String },
    /// Removes a published tag, even if services use it, so that the name means the external registry's image again.
    WithdrawTag { repository: String, tag: String },
    /// Removes a manifest that no service uses, with its tags.
    DeleteManifest { repository: String, digest: ContentDigest },
    /// Removes an upload that no manifest refers to.
    DeleteBlob { repository: String, digest: ContentDigest },
    /// Records another copy of a blob.
    AddReplica { node: NodeId, digest: ContentDigest },
    /// Records that a node no longer has these blobs.
    LoseReplicas { node: NodeId, digests: Vec<ContentDigest> },
    /// Releases a node's copies of those blobs that have more than enough.
    ReleaseReplicas { node: NodeId, digests: Vec<ContentDigest> },
    /// Records that a node's replica store is empty. Ignored if the node has a replica.
    ForgetStore { node: NodeId },
    /// Removes everything that is unreferenced when this change is applied.
    Collect,
}

/// The reason why a change to the catalog was rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CatalogError {
    #[error("repository {repository} is not in the cluster: list its images with `shoal image ls --cluster`")]
    UnknownRepository { repository: String },
    #[error("image {reference} is not in the cluster: list its images with `shoal image ls --cluster`")]
    UnknownManifest { reference: String },
    #[error("blob {digest} is not in repository {repository}: upload it first")]
    UnknownBlob { repository: String, digest: ContentDigest },
    #[error("the manifest refers to {digest}, which is not in repository {repository}: upload it first")]
    MissingContent { repository: String, digest: ContentDigest },
    #[error("blob {digest} is part of an image in repository {repository}: delete that manifest instead")]
    BlobInUse { repository: String, digest: ContentDigest },
    #[error("image {reference} is used by a service: update or remove the service first")]
    ImageInUse { reference: String },
    #[error("the cluster stores at most {limit} {what}: remove images with `shoal image rm --cluster`")]
    Full { what: String, limit: usize },
}

impl CatalogChange {
    /// Returns the repository that a user's change writes to, or `None` for a change that only the leader makes.
    pub fn repository(&self) -> Option<&str> {
        match self {
            Self::AddBlob { repository, .. }
            | Self::MountBlob { repository, .. }
            | Self::PutManifest { repository, .. }
            | Self::DeleteTag { repository, .. }
            | Self::WithdrawTag { repository, .. }
            | Self::DeleteManifest { repository, .. }
            | Self::DeleteBlob { repository, .. } => Some(repository),
            _ => None,
        }
    }

    /// Describes the change for the audit log. Changes to single blobs are not audited.
    pub fn audited_object(&self) -> Option<String> {
        match self {
            Self::PutManifest { repository, digest, tag: Some(tag), .. } => {
                Some(format!("image {repository}:{tag}@{digest}"))
            }
            Self::PutManifest { repository, digest, tag: None, .. } => {
                Some(format!("image {repository}@{digest}"))
            }
            Self::DeleteTag { repository, tag } | Self::WithdrawTag { repository, tag } => {
                Some(format!("image {repository}:{tag} (removed)"))
            }
            Self::DeleteManifest { repository, digest } => {
                Some(format!("image {repository}@{digest} (removed)"))
            }
            _ => None,
        }
    }
}

impl Catalog {
    /// Applies a change; `state` supplies the nodes and services. After an error the catalog must be discarded.
    pub(crate) fn apply(
        &mut self,
        change: &CatalogChange,
        at: Timestamp,
        state: &State,
    ) -> Result<(), CatalogError> {
        match change {
            CatalogChange::AddBlob { repository, digest, size, node } => {
                check_limit(self.blobs.contains_key(digest), self.blobs.len(), BLOBS_MAX, "blobs")?;
                let blob = || Arc::new(Blob { size: *size, replicas: BTreeSet::new() });
                self.blobs.entry(digest.clone()).or_insert_with(blob);
                self.add_replica(*node, digest, state);
                self.create(repository)?.uploads.insert(digest.clone(), at);
            }
            CatalogChange::MountBlob { repository, digest, from } => {
                self.blob_in(from, digest).ok_or_else(|| unknown_blob(from, digest))?;
                self.create(repository)?.uploads.insert(digest.clone(), at);
            }
            CatalogChange::PutManifest { repository, digest, manifest, tag } => {
                self.put_manifest(repository, digest, manifest, tag.as_deref(), at)?;
            }
            CatalogChange::DeleteTag { repository, tag } => {
                let reference = format!("{repository}:{tag}");
                let target = Target::Tag(tag.clone());
                if targets_in_use(state, repository).any(|used| used == target) {
                    return Err(CatalogError::ImageInUse { reference });
                }
                self.existing(repository)?
                    .tags
                    .remove(tag)
                    .ok_or(CatalogError::UnknownManifest { reference })?;
            }
            CatalogChange::WithdrawTag { repository, tag } => {
                self.existing(repository)?.tags.remove(tag);
            }
            CatalogChange::DeleteManifest { repository, digest } => {
                self.delete_manifest(repository, digest, state)?
            }
            CatalogChange::DeleteBlob { repository, digest } => {
                let found = self.existing(repository)?;
                if found.refers_to(digest) {
                    return Err(CatalogError::BlobInUse {
                        repository: repository.clone(),
                        digest: digest.clone(),
                    });
                }
                found.uploads.remove(digest).ok_or_else(|| unknown_blob(repository, digest))?;
            }
            CatalogChange::AddReplica { node, digest } => self.add_replica(*node, digest, state),
            CatalogChange::LoseReplicas { node, digests } => self.remove_replicas(*node, digests, 0),
            CatalogChange::ReleaseReplicas { node, digests } => {
                self.remove_replicas(*node, digests, REPLICAS)
            }
            CatalogChange::ForgetStore { node } => {
                if !self.blobs.values().any(|blob| blob.replicas.contains(node)) {
                    self.stores.remove(node);
                }
            }
            CatalogChange::Collect => catalog_collection::sweep(self, &images_in_use(state), at),
        }
        Ok(())
    }

    /// Forgets the replicas of a node that has been removed from the cluster.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.stores.remove(&node);
        for blob in self.blobs.values_mut().filter(|blob| blob.replicas.contains(&node)) {
            Arc::make_mut(blob).replicas.remove(&node);
        }
    }

    fn put_manifest(
        &mut self,
        name: &str,
        digest: &ContentDigest,
        manifest: &Manifest,
        tag: Option<&str>,
        at: Timestamp,
    ) -> Result<(), CatalogError> {
        let repository = self.create(name)?;
        let missing_blob = manifest.blobs.iter().chain([digest]).find(|blob| !repository.contains(blob));
        let missing_child = manifest.children.iter().find(|child| !repository.manifests.contains_key(*child));
        if let Some(missing) = missing_blob.or(missing_child) {
            return Err(CatalogError::MissingContent {
                repository: name.to_owned(),
                digest: missing.clone(),
            });
        }
        if let Some(tag) = tag {
            check_limit(
                repository.tags.contains_key(tag),
                repository.tags.len(),
                NAMES_MAX,
                "tags per repository",
            )?;
            repository.tags.insert(tag.to_owned(), digest.clone());
        }
        repository.uploads.remove(digest);
        let stored = StoredManifest { manifest: manifest.clone(), pushed_at: at };
        repository.manifests.insert(digest.clone(), Arc::new(stored));
        Ok(())
    }

    fn delete_manifest(
        &mut self,
        name: &str,
        digest: &ContentDigest,
        state: &State,
    ) -> Result<(), CatalogError> {
        let (repository, reference) = (self.existing(name)?, format!("{name}@{digest}"));
        let is_used = targets_in_use(state, name).any(|target| {
            repository.resolve(&target).is_some_and(|(root, _)| repository.closure(root).contains(digest))
        });
        if is_used {
            return Err(CatalogError::ImageInUse { reference });
        }
        repository.manifests.remove(digest).ok_or(CatalogError::UnknownManifest { reference })?;
        repository.tags.retain(|_, tagged| tagged != digest);
        Ok(())
    }

    fn add_replica(&mut self, node: NodeId, digest: &ContentDigest, state: &State) {
        if state.node(node).is_none() {
            return;
        }
        // Even if the blob has been collected meanwhile, so that the file is deleted too.
        self.stores.insert(node);
        if let Some(blob) = self.blobs.get_mut(digest) {
            Arc::make_mut(blob).replicas.insert(node);
        }
    }

    /// Removes a node from the replicas of those blobs that have more than `minimum`.
    fn remove_replicas(&mut self, node: NodeId, digests: &[ContentDigest], minimum: usize) {
        for digest in digests {
            if let Some(blob) = self.blobs.get_mut(digest).filter(|blob| blob.replicas.len() > minimum) {
                Arc::make_mut(blob).replicas.remove(&node);
            }
        }
    }

    fn create(&mut self, name: &str) -> Result<&mut Repository, CatalogError> {
        check_limit(
            self.repositories.contains_key(name),
            self.repositories.len(),
            NAMES_MAX,
            "repositories",
        )?;
        Ok(Arc::make_mut(self.repositories.entry(name.to_owned()).or_default()))
    }

    fn existing(&mut self, name: &str) -> Result<&mut Repository, CatalogError> {
        let repository = self.repositories.get_mut(name).map(Arc::make_mut);
        repository.ok_or_else(|| CatalogError::UnknownRepository { repository: name.to_owned() })
    }
}

/// Returns the tags and digests of a repository that the current specs of services name.
fn targets_in_use(state: &State, repository: &str) -> impl Iterator<Item = Target> {
    let services = state.services().filter(|service| !service.removing);
    let names = services.filter_map(|service| ImageName::parse(&service.spec.task.container.image));
    names.filter(move |name| name.repository == repository).map(|name| name.target)
}

fn check_limit(exists: bool, count: usize, limit: usize, what: &str) -> Result<(), CatalogError> {
    if exists || count < limit { Ok(()) } else { Err(CatalogError::Full { what: what.to_owned(), limit }) }
}

fn unknown_blob(repository: &str, digest: &ContentDigest) -> CatalogError {
    CatalogError::UnknownBlob { repository: repository.to_owned(), digest: digest.clone() }
}
