//! The container engine of the fake daemon.

use crate::fake::{Answers, Daemon, RpcResult, not_scripted};
use proto::wire::{node_engine_server::NodeEngine, *};
use std::pin::Pin;
use tonic::{Request, Response, Status, Streaming};

/// The engine's objects, and the requests that it received.
#[derive(Debug, Default)]
pub struct EngineScript {
    /// Standalone containers and service tasks.
    pub containers: Vec<LocalContainer>,
    /// The local networks.
    pub networks: Vec<LocalNetwork>,
    /// The requests to create containers.
    pub created: Vec<CreateContainerRequest>,
    /// `ACTION CONTAINER` for each successful lifecycle RPC.
    pub actions: Vec<String>,
    /// The messages of an import.
    pub imported: Vec<ImportImageRequest>,
}

impl EngineScript {
    /// Records an action. Like the daemon, it accepts a service task only by its full ID.
    pub fn act<T: Default>(&mut self, action: &str, container: &str) -> RpcResult<T> {
        let is_named = |task: &Task| {
            task.slot.is_empty() && task.spec.as_ref().is_some_and(|spec| spec.name == container)
        };
        let mut tasks = self.containers.iter().filter_map(|known| known.task.as_ref());
        if !tasks.any(|task| task.id == container || is_named(task)) {
            return Err(Status::not_found(format!("no such container: {container}")));
        }
        self.actions.push(format!("{action} {container}"));
        Ok(Response::new(T::default()))
    }
}

#[proto::rpc_service]
impl NodeEngine for Daemon {
    type ExportContainerStream = Answers<ExportContainerResponse>;

    async fn restart_container(
        &self,
        request: Request<RestartContainerRequest>,
    ) -> RpcResult<RestartContainerResponse> {
        self.script().engine.act("restart", &request.into_inner().container)
    }

    async fn export_container(
        &self,
        _: Request<ExportContainerRequest>,
    ) -> RpcResult<Self::ExportContainerStream> {
        let chunks =
            ["first ", "second"].map(|text| Ok(ExportContainerResponse { data: text.as_bytes().to_vec() }));
        Ok(Response::new(Box::pin(tokio_stream::iter(chunks))))
    }

    async fn import_image(
        &self,
        request: Request<Streaming<ImportImageRequest>>,
    ) -> RpcResult<ImportImageResponse> {
        let mut messages = request.into_inner();
        while let Some(message) = messages.message().await? {
            self.script().engine.imported.push(message);
        }
        Ok(Response::new(ImportImageResponse { image_id: "sha256:abc".into() }))
    }

    async fn measure_containers(
        &self,
        request: Request<MeasureContainersRequest>,
    ) -> RpcResult<MeasureContainersResponse> {
        let size = ContainerSize { writable_bytes: 2000, root_bytes: 5000 };
        let sizes = request.into_inner().ids.into_iter().map(|id| (id, size)).collect();
        Ok(Response::new(MeasureContainersResponse { sizes }))
    }

    async fn prune_task_layers(
        &self,
        _: Request<PruneTaskLayersRequest>,
    ) -> RpcResult<PruneTaskLayersResponse> {
        Ok(Response::new(PruneTaskLayersResponse::default()))
    }

    async fn create_local_network(
        &self,
        request: Request<CreateLocalNetworkRequest>,
    ) -> RpcResult<LocalNetwork> {
        let network =
            LocalNetwork { id: "l".repeat(25), spec: request.into_inner().spec, ..Default::default() };
        self.script().engine.networks.push(network.clone());
        Ok(Response::new(network))
    }

    async fn list_local_networks(
        &self,
        _: Request<ListLocalNetworksRequest>,
    ) -> RpcResult<ListLocalNetworksResponse> {
        Ok(Response::new(ListLocalNetworksResponse {
            networks: self.script().engine.networks.clone(),
            ..Default::default()
        }))
    }

    async fn remove_local_network(
        &self,
        request: Request<RemoveLocalNetworkRequest>,
    ) -> RpcResult<RemoveLocalNetworkResponse> {
        let id = request.into_inner().network;
        self.script().engine.networks.retain(|network| network.id != id);
        Ok(Response::new(RemoveLocalNetworkResponse {}))
    }

    not_scripted! {
        kill_container(KillContainerRequest) -> KillContainerResponse;
        pause_container(PauseContainerRequest) -> PauseContainerResponse;
        unpause_container(UnpauseContainerRequest) -> UnpauseContainerResponse;
        rename_container(RenameContainerRequest) -> RenameContainerResponse;
        update_container(UpdateContainerRequest) -> UpdateContainerResponse;
        diff_container(DiffContainerRequest) -> DiffContainerResponse;
        commit_container(CommitContainerRequest) -> CommitContainerResponse;
        measure_volumes(MeasureVolumesRequest) -> MeasureVolumesResponse;
    }
}
