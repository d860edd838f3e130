//! An authenticated request's access to the catalog and to the replica store.

use super::{error::ApiError, route::Name};
use crate::distribution::{Distribution, catalog::Actor};
use manager_core::{
    images::replication,
    state::{
        State,
        records::{catalog::Catalog, catalog_change::CatalogChange},
    },
};
use proto::{
    content_digest::{Algorithm, ContentDigest},
    model::{NodeId, User},
};
use std::{collections::BTreeSet, fs::File, net::IpAddr, sync::Arc};
use tokio::task::spawn_blocking;
use worker_images::{ReplicaStore, Upload};

/// The cluster as of the start of a request. It does not hold the whole state, because an upload can take hours.
pub(super) struct Context {
    pub distribution: Distribution,
    pub catalog: Arc<Catalog>,
    pub user: User,
    /// The number of copies that each blob should have.
    pub desired_copies: usize,
    node: NodeId,
    /// The other nodes that store blobs and are up.
    peers: BTreeSet<NodeId>,
    actor: Actor,
}

impl Context {
    pub(super) fn new(
        distribution: Distribution,
        state: &State,
        node: NodeId,
        user: User,
        client: IpAddr,
    ) -> Self {
        let catalog = state.catalog().clone();
        let is_peer = |other: &NodeId| *other != node && replication::is_up(state, *other);
        Self {
            distribution,
            peers: catalog.stores.iter().copied().filter(is_peer).collect(),
            catalog,
            actor: Actor { user: Some(user.id), addr: Some(client.to_canonical()) },
            user,
            desired_copies: replication::desired_copies(state),
            node,
        }
    }

    /// Returns the size of a blob or manifest in a repository, if a node can supply it. Content whose copies are all lost
    /// counts as absent, so that the next push uploads it again.
    pub(super) fn size_of(
        &self,
        replicas: &ReplicaStore,
        name: &Name,
        digest: &ContentDigest,
    ) -> Option<u64> {
        let blob = self.catalog.blob_in(name.repository(), digest)?;
        (!blob.replicas.is_disjoint(&self.peers) || replicas.path(digest).is_file()).then_some(blob.size)
    }

    /// Opens a blob of the catalog, after fetching it from another node if this one lacks it.
    pub(super) async fn open(&self, digest: &ContentDigest, size: u64) -> Result<File, ApiError> {
        let path = self.distribution.replicas().await?.path(digest);
        if let Ok(file) = spawn_blocking(move || File::open(path)).await? {
            return Ok(file);
        }
        // A client that times out does not cancel the transfer, so its retry finds the blob.
        let (distribution, wanted) = (self.distribution.clone(), digest.clone());
        let fetched = tokio::spawn(async move { distribution.replicate(&wanted, size).await }).await?;
        let path = fetched.map_err(|status| {
            let cause = status.message();
            ApiError::unavailable(format!(
                "cannot fetch {digest} from another node ({cause}): try again, or push it again"
            ))
        })?;
        let opened = spawn_blocking(move || File::open(path)).await?;
        opened.map_err(|error| ApiError::storage(format!("cannot open blob {digest}: {error}")))
    }

    /// Creates an empty upload in the replica store.
    pub(super) async fn upload(&self, algorithm: Algorithm) -> Result<Upload, ApiError> {
        let replicas = self.distribution.replicas().await?;
        Ok(spawn_blocking(move || replicas.upload(algorithm)).await??)
    }

    /// Verifies and stores an upload, and adds it to a repository in one transaction with the change `then`.
    pub(super) async fn commit(
        &self,
        upload: Upload,
        name: &Name,
        digest: &ContentDigest,
        then: Option<CatalogChange>,
    ) -> Result<(), ApiError> {
        let (repository, size) = (name.repository().to_owned(), upload.size());
        let add = CatalogChange::AddBlob { repository, digest: digest.clone(), size, node: self.node };
        let changes: Vec<CatalogChange> = [add].into_iter().chain(then).collect();
        let (distribution, actor, digest) = (self.distribution.clone(), self.actor, digest.clone());
        // In a task of its own, so that a disconnect cannot leave a file that the catalog does not list.
        let task = tokio::spawn(async move {
            spawn_blocking(move || upload.commit(&digest)).await??;
            distribution.change_catalog(actor, &changes).await.map_err(ApiError::from)
        });
        task.await?
    }

    /// Changes the catalog on behalf of the user.
    pub(super) async fn change(&self, change: CatalogChange) -> Result<(), ApiError> {
        Ok(self.distribution.change_catalog(self.actor, &[change]).await?)
    }
}
