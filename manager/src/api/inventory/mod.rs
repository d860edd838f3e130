//! The Inventory service: views across all nodes, and their volumes.

mod fan_out;
mod project;
mod views;
mod volumes;

use crate::{
    consensus::store::Store,
    dispatcher::VolumeRefresh,
    rpc::status::{author_of, of_find, of_propose},
};
use manager_core::{queries::find, state::State};
use proto::wire::{self, inventory_server};
use tonic::{Request, Response, Status};

/// Serves `shoal.v1.Inventory`.
pub struct InventoryService {
    store: Store,
    refresh: VolumeRefresh,
}

impl InventoryService {
    /// Returns the service for a listener.
    pub fn server(store: Store, refresh: VolumeRefresh) -> inventory_server::InventoryServer<Self> {
        inventory_server::InventoryServer::new(Self { store, refresh })
    }

    async fn state(&self) -> Result<State, Status> {
        self.store.current().await.map_err(of_propose)
    }
}

#[proto::rpc_service]
impl inventory_server::Inventory for InventoryService {
    async fn get_caller(
        &self,
        request: Request<wire::GetCallerRequest>,
    ) -> Result<Response<wire::GetCallerResponse>, Status> {
        let author = author_of(&request)?;
        // A leader without a quorum might not know that the user was removed.
        self.state().await?;
        Ok(Response::new(wire::GetCallerResponse { user: author.person.as_ref().map(Into::into) }))
    }

    async fn inspect_project(
        &self,
        request: Request<wire::InspectProjectRequest>,
    ) -> Result<Response<wire::InspectProjectResponse>, Status> {
        let author = author_of(&request)?;
        self.project(&author, request.into_inner()).await.map(Response::new)
    }

    async fn list_allocations(
        &self,
        request: Request<wire::ListAllocationsRequest>,
    ) -> Result<Response<wire::ListAllocationsResponse>, Status> {
        let author = author_of(&request)?;
        let state = author.seen(self.state().await?);
        Ok(Response::new(wire::ListAllocationsResponse { nodes: views::allocations(&state) }))
    }

    async fn list_cluster_volumes(
        &self,
        request: Request<wire::ListClusterVolumesRequest>,
    ) -> Result<Response<wire::ListClusterVolumesResponse>, Status> {
        let author = author_of(&request)?;
        self.list_volumes(&author, request.into_inner()).await.map(Response::new)
    }

    async fn remove_cluster_volume(
        &self,
        request: Request<wire::RemoveClusterVolumeRequest>,
    ) -> Result<Response<wire::RemoveClusterVolumeResponse>, Status> {
        let author = author_of(&request)?;
        self.remove_volume(&author, request.into_inner()).await?;
        Ok(Response::new(wire::RemoveClusterVolumeResponse {}))
    }

    async fn adopt_volume(
        &self,
        request: Request<wire::AdoptVolumeRequest>,
    ) -> Result<Response<wire::AdoptVolumeResponse>, Status> {
        let author = author_of(&request)?;
        self.adopt(&author, request.into_inner()).await?;
        Ok(Response::new(wire::AdoptVolumeResponse {}))
    }

    async fn list_node_data(
        &self,
        request: Request<wire::ListNodeDataRequest>,
    ) -> Result<Response<wire::ListNodeDataResponse>, Status> {
        Ok(Response::new(self.node_data(&request.get_ref().node).await?))
    }

    async fn get_service_counters(
        &self,
        request: Request<wire::GetServiceCountersRequest>,
    ) -> Result<Response<wire::GetServiceCountersResponse>, Status> {
        let author = author_of(&request)?;
        let state = self.state().await?;
        let visible = author.seen(state.clone());
        let service = find::service(&visible, &request.get_ref().service).map_err(of_find)?;
        let (results, failures) = self.query_all(&state, views::counter_queries(&state, service)).await;
        let nodes = results.into_iter().map(|(node, it)| (node.to_string(), it.counters.unwrap_or_default()));
        Ok(Response::new(wire::GetServiceCountersResponse { nodes: nodes.collect(), failures }))
    }
}
