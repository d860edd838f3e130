//! The Inventory service: read-only views across all nodes.

mod fan_out;
mod views;

use crate::{
    consensus::store::Store,
    dispatcher::{Containers, Hub},
    rpc::status::{author_of, of_find, of_propose},
};
use manager_core::{requests::find, state::State};
use proto::wire::{self, NodeQuery, inventory_server};
use tonic::{Request, Response, Status};

/// Serves `shoal.v1.Inventory`.
pub struct InventoryService {
    store: Store,
    hub: Hub,
    containers: Containers,
}

impl InventoryService {
    /// Returns the service for a listener.
    pub fn server(store: Store, hub: Hub, containers: Containers) -> inventory_server::InventoryServer<Self> {
        inventory_server::InventoryServer::new(Self { store, hub, containers })
    }

    async fn state(&self) -> Result<State, Status> {
        self.store.current().await.map_err(of_propose)
    }
}

#[tonic::async_trait]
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
        let state = self.state().await?;
        let query = NodeQuery { volumes: true, ..Default::default() };
        let queries = state.nodes().map(|node| (node.id, query.clone())).collect();
        let (results, failures) = self.query_all(&state, queries).await;
        let volumes = views::volumes(author.person.as_ref(), &state, results);
        Ok(Response::new(wire::ListClusterVolumesResponse { volumes, failures }))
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
