//! The `NodeEngine` service: the container lifecycle, container files and local networks.

use super::{container_files, local_networks, local_service::LocalService, standalone, volumes};
use proto::wire::{self, node_engine_server::NodeEngine};
use tonic::{Request, Response, Status, Streaming};

#[proto::rpc_service]
impl NodeEngine for LocalService {
    type ExportContainerStream = container_files::ExportStream;

    async fn restart_container(
        &self,
        request: Request<wire::RestartContainerRequest>,
    ) -> Result<Response<wire::RestartContainerResponse>, Status> {
        standalone::restart(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn kill_container(
        &self,
        request: Request<wire::KillContainerRequest>,
    ) -> Result<Response<wire::KillContainerResponse>, Status> {
        standalone::kill(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn pause_container(
        &self,
        request: Request<wire::PauseContainerRequest>,
    ) -> Result<Response<wire::PauseContainerResponse>, Status> {
        standalone::pause(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn unpause_container(
        &self,
        request: Request<wire::UnpauseContainerRequest>,
    ) -> Result<Response<wire::UnpauseContainerResponse>, Status> {
        standalone::unpause(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn rename_container(
        &self,
        request: Request<wire::RenameContainerRequest>,
    ) -> Result<Response<wire::RenameContainerResponse>, Status> {
        standalone::rename(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn update_container(
        &self,
        request: Request<wire::UpdateContainerRequest>,
    ) -> Result<Response<wire::UpdateContainerResponse>, Status> {
        standalone::update(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn diff_container(
        &self,
        request: Request<wire::DiffContainerRequest>,
    ) -> Result<Response<wire::DiffContainerResponse>, Status> {
        container_files::diff(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn export_container(
        &self,
        request: Request<wire::ExportContainerRequest>,
    ) -> Result<Response<Self::ExportContainerStream>, Status> {
        container_files::export(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn commit_container(
        &self,
        request: Request<wire::CommitContainerRequest>,
    ) -> Result<Response<wire::CommitContainerResponse>, Status> {
        container_files::commit(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn import_image(
        &self,
        request: Request<Streaming<wire::ImportImageRequest>>,
    ) -> Result<Response<wire::ImportImageResponse>, Status> {
        container_files::import(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn measure_containers(
        &self,
        request: Request<wire::MeasureContainersRequest>,
    ) -> Result<Response<wire::MeasureContainersResponse>, Status> {
        container_files::measure(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn measure_volumes(
        &self,
        request: Request<wire::MeasureVolumesRequest>,
    ) -> Result<Response<wire::MeasureVolumesResponse>, Status> {
        volumes::measure(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn prune_task_layers(
        &self,
        _: Request<wire::PruneTaskLayersRequest>,
    ) -> Result<Response<wire::PruneTaskLayersResponse>, Status> {
        let freed_bytes = super::containers::prune_layers(&self.node).await?;
        Ok(Response::new(wire::PruneTaskLayersResponse { freed_bytes }))
    }

    async fn create_local_network(
        &self,
        request: Request<wire::CreateLocalNetworkRequest>,
    ) -> Result<Response<wire::LocalNetwork>, Status> {
        local_networks::create(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn list_local_networks(
        &self,
        request: Request<wire::ListLocalNetworksRequest>,
    ) -> Result<Response<wire::ListLocalNetworksResponse>, Status> {
        local_networks::list(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn remove_local_network(
        &self,
        request: Request<wire::RemoveLocalNetworkRequest>,
    ) -> Result<Response<wire::RemoveLocalNetworkResponse>, Status> {
        local_networks::remove(&self.node, request.into_inner()).await.map(Response::new)
    }
}
