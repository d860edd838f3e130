//! A manager's access to the image catalog, on behalf of a user or of root.

use super::{Distribution, ask};
use manager::Manager;
use manager_core::state::{
    State,
    records::catalog_change::{CatalogChange, CatalogError},
};
use proto::{
    content_digest::ContentDigest,
    model::PersonId,
    wire::{
        AuthorizeImageLoadRequest, AwaitReplicasRequest, ChangeCatalogRequest, LoadedImage,
        ReadCatalogVersionRequest, cluster_images_client::ClusterImagesClient,
    },
};
use std::net::IpAddr;
use tokio::time::timeout;
use tonic::Status;
use worker_images::Loaded;

/// On whose behalf the catalog is changed. The default is root on this manager.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Actor {
    /// An authenticated user. The leader checks the role and the scope.
    pub user: Option<PersonId>,
    /// The client's address, for the audit log.
    pub addr: Option<IpAddr>,
}

/// A failure to change the catalog.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    /// The catalog rejected the changes.
    #[error(transparent)]
    Rejected(CatalogError),
    /// The user lacks the permission, or the cluster is unavailable.
    #[error("{}", .0.message())]
    Rpc(#[from] Status),
}

impl Distribution {
    /// Returns this manager's state once it includes every acknowledged change.
    pub(crate) async fn current_state(&self, manager: &Manager) -> Result<State, Status> {
        let mut leader = self.leader()?;
        let version = ask(leader.read_catalog_version(ReadCatalogVersionRequest {})).await?.version;
        let mut states = manager.store().watch();
        match timeout(super::LEADER_TIMEOUT, states.wait_for(|state| state.version() >= version)).await {
            Ok(Ok(state)) => Ok(state.clone()),
            _ => Err(Status::unavailable(
                "this manager is behind the leader: try again, or use another manager",
            )),
        }
    }

    /// Applies all of the changes or none. Blobs must be in this node's replica store before they are added.
    pub(crate) async fn change_catalog(
        &self,
        actor: Actor,
        changes: &[CatalogChange],
    ) -> Result<(), ChangeError> {
        let request = ChangeCatalogRequest {
            changes: rmp_serde::to_vec_named(changes).map_err(|error| Status::internal(error.to_string()))?,
            user_id: actor.user.map(|user| user.to_string()).unwrap_or_default(),
            client_addr: actor.addr.map(|addr| addr.to_string()).unwrap_or_default(),
        };
        let mut leader = self.leader()?;
        let response = leader.change_catalog(request).await?.into_inner();
        if response.error.is_empty() {
            return Ok(());
        }
        let error =
            rmp_serde::from_slice(&response.error).map_err(|error| Status::internal(error.to_string()))?;
        Err(ChangeError::Rejected(error))
    }

    /// Has the leader check that images may be loaded into this manager's store, and audit that.
    pub(crate) async fn authorize_load(&self, actor: Actor, images: &[Loaded]) -> Result<(), Status> {
        let to_wire = |image: &Loaded| LoadedImage {
            id: image.id.to_string(),
            references: image.references.iter().map(ToString::to_string).collect(),
        };
        let request = AuthorizeImageLoadRequest {
            user_id: actor.user.map(|user| user.to_string()).unwrap_or_default(),
            client_addr: actor.addr.map(|addr| addr.to_string()).unwrap_or_default(),
            images: images.iter().map(to_wire).collect(),
        };
        let mut leader = ClusterImagesClient::new(self.leader_channel()?);
        ask(leader.authorize_image_load(request)).await.map(drop)
    }

    /// Waits until a manifest and its blobs are on two nodes, unless no second node is reachable. Returns the number of
    /// copies.
    pub(crate) async fn await_replicas(
        &self,
        repository: &str,
        digest: &ContentDigest,
    ) -> Result<u32, Status> {
        loop {
            let request =
                AwaitReplicasRequest { repository: repository.to_owned(), digest: digest.to_string() };
            let mut leader = self.leader()?;
            let response = leader.await_replicas(request).await?.into_inner();
            if !response.in_progress {
                return Ok(response.copies);
            }
        }
    }
}
