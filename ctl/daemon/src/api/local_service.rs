//! Local gRPC service: user requests addressed to this daemon rather than to the cluster.

use crate::{
    api::{containers, disk_usage, standalone, volumes},
    distribution::catalog::Actor,
    images::{self, archives, push, registries::Registries, resolve},
    node::{Initialized, Node, NodeError, Snapshot, Standing},
};
use docker_api::RemoteClient;
use futures::StreamExt;
use manager::{
    StartError,
    recovery::{
        autolock::{UnlockKey, VaultError},
        force_new_cluster::ForceNewClusterError,
    },
};
use proto::{
    error_chain::full_chain,
    feature_level::FEATURE_LEVEL,
    wire::{
        self, CheckLoginRequest, CheckLoginResponse, ConnectContainerRequest, ConnectContainerResponse,
        ContainerInput, CreateContainerRequest, CreateContainerResponse, CreateVolumeRequest,
        DisconnectContainerRequest, DisconnectContainerResponse, InfoRequest, InfoResponse, InitRequest,
        InitResponse, InspectImageRequest, InspectImageResponse, ListContainersRequest,
        ListContainersResponse, ListImagesRequest, ListImagesResponse, ListVolumesRequest,
        ListVolumesResponse, LoadImageRequest, LoadImageResponse, LocalVolume, ManagerAddr,
        PruneImagesRequest, PruneImagesResponse, PullImageRequest, PullProgress, PushImageRequest,
        RemoveContainerRequest, RemoveContainerResponse, RemoveImageRequest, RemoveImageResponse,
        RemoveVolumeRequest, RemoveVolumeResponse, ResolveImageRequest, ResolveImageResponse,
        SaveImagesRequest, SaveImagesResponse, StartContainerRequest, StopContainerRequest,
        StopContainerResponse, SwarmJoinRequest, SwarmJoinResponse, SwarmLeaveRequest, SwarmLeaveResponse,
        TagImageRequest, TagImageResponse, UnlockRequest, UnlockResponse, WaitContainerRequest,
        WaitContainerResponse, WatchEventsRequest, node_local_server,
    },
};
use std::collections::BTreeMap;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use worker_images::{ImageId, ImageStore, ImageUse};

/// Answers people on this node.
#[derive(Clone)]
pub struct LocalService {
    /// The node.
    pub node: Node,
    /// Its images.
    pub store: ImageStore,
}

/// Returns root, with the address of a remote Docker client for the audit log.
fn actor_of<T>(request: &Request<T>) -> Actor {
    Actor { user: None, addr: request.extensions().get::<RemoteClient>().map(|client| client.addr) }
}

#[proto::rpc_service]
impl node_local_server::NodeLocal for LocalService {
    type PullImageStream = ReceiverStream<Result<PullProgress, Status>>;
    type PushImageStream = ReceiverStream<Result<PullProgress, Status>>;
    type OpenContainerStream = containers::Outputs;

    async fn list_containers(
        &self,
        request: Request<ListContainersRequest>,
    ) -> Result<Response<ListContainersResponse>, Status> {
        containers::list(&self.node, &request.into_inner().container).await.map(Response::new)
    }

    async fn open_container(
        &self,
        request: Request<Streaming<ContainerInput>>,
    ) -> Result<Response<Self::OpenContainerStream>, Status> {
        let guest = request.extensions().get().cloned();
        containers::open(&self.node, guest, request.into_inner()).await.map(Response::new)
    }

    type TransferVolumeStream = containers::Outputs;

    async fn transfer_volume(
        &self,
        request: Request<Streaming<ContainerInput>>,
    ) -> Result<Response<Self::TransferVolumeStream>, Status> {
        let guest = request.extensions().get().cloned();
        containers::transfer_volume(&self.node, guest, request.into_inner()).await.map(Response::new)
    }

    type StartContainerStream = containers::Outputs;
    type WatchContainersStream = standalone::Events;

    async fn watch_containers(
        &self,
        request: Request<WatchEventsRequest>,
    ) -> Result<Response<Self::WatchContainersStream>, Status> {
        let events = standalone::watch(&self.node, request.into_inner()).await?;
        // An open stream would delay the shutdown.
        let events: standalone::Events =
            Box::pin(events.take_until(self.node.stopping().clone().cancelled_owned()));
        Ok(Response::new(events))
    }

    async fn create_container(
        &self,
        request: Request<CreateContainerRequest>,
    ) -> Result<Response<CreateContainerResponse>, Status> {
        standalone::create(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn start_container(
        &self,
        request: Request<StartContainerRequest>,
    ) -> Result<Response<Self::StartContainerStream>, Status> {
        standalone::start(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn stop_container(
        &self,
        request: Request<StopContainerRequest>,
    ) -> Result<Response<StopContainerResponse>, Status> {
        standalone::stop(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn wait_container(
        &self,
        request: Request<WaitContainerRequest>,
    ) -> Result<Response<WaitContainerResponse>, Status> {
        standalone::wait(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn remove_container(
        &self,
        request: Request<RemoveContainerRequest>,
    ) -> Result<Response<RemoveContainerResponse>, Status> {
        standalone::remove(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn connect_container(
        &self,
        request: Request<ConnectContainerRequest>,
    ) -> Result<Response<ConnectContainerResponse>, Status> {
        standalone::connect(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn disconnect_container(
        &self,
        request: Request<DisconnectContainerRequest>,
    ) -> Result<Response<DisconnectContainerResponse>, Status> {
        standalone::disconnect(&self.node, request.into_inner()).await.map(Response::new)
    }

    type SaveImagesStream = ReceiverStream<Result<SaveImagesResponse, Status>>;

    async fn info(&self, request: Request<InfoRequest>) -> Result<Response<InfoResponse>, Status> {
        if request.get_ref().version_only {
            let description =
                Some(wire::NodeDescription { feature_level: FEATURE_LEVEL, ..Default::default() });
            return Ok(Response::new(InfoResponse {
                version: self.node.config.version.clone(),
                description,
                ..Default::default()
            }));
        }
        let images = images::list(&self.store).await?.images.len();
        let config = &self.node.config;
        let (folders, by_people) = (config.cdi_spec_dirs.clone(), config.generic_resources.clone());
        let devices = proto::blocking(move || worker::offered_devices(&folders, &by_people)).await;
        let mut description = worker::describe(config.labels.clone(), devices, None);
        description.hostname.clone_from(&self.node.config.hostname);
        description.volume_plugins = volumes::plugins(&self.node).await?;
        description.addresses = proto::host_interfaces::addresses().map(|(_, address)| address).collect();
        let mut info = InfoResponse {
            debug: tracing::enabled!(tracing::Level::DEBUG),
            version: self.node.config.version.clone(),
            data_dir: self.node.config.data_dir.display().to_string(),
            description: Some((&description).into()),
            images: u32::try_from(images).unwrap_or(u32::MAX),
            cgroup_version: crate::machine::cgroup_version().to_owned(),
            kernel_version: crate::machine::kernel_version(),
            engine_id: self.node.engine_id().to_string(),
            live_restore: config.live_restore,
            ..InfoResponse::default()
        };
        let standing = self.node.standing();
        let agent = match &standing {
            // The standalone agent may still be starting.
            Standing::Outside => self.node.existing_engine().await,
            _ => Ok(self.node.running_engine()),
        };
        match agent {
            Ok(Some(agent)) => {
                info.containers_running = agent.containers_running();
                info.warnings.extend(agent.warning());
                if !matches!(standing, Standing::Outside) {
                    let (vxlan, wireguard) = agent.data_path_ports();
                    info.data_path_port = vxlan.into();
                    info.wireguard_port = wireguard.map_or(0, u32::from);
                }
            }
            Ok(None) => {}
            Err(status) => info.warnings.push(status.message().to_owned()),
        }
        info.state = state_word(&standing).to_owned();
        if let Standing::Trouble(trouble) | Standing::Locked(trouble) = standing {
            info.error = trouble;
        } else if let Standing::Active(snapshot) = standing {
            let Snapshot { membership, manager, trouble, left_out, .. } = *snapshot;
            info.error = trouble.unwrap_or_default();
            // No error: the managers answer calls through it, and what they refuse has other reasons.
            info.warnings.extend(left_out);
            info.node_id = membership.node.to_string();
            info.cluster_id = membership.cluster.to_string();
            info.role = wire::Role::from(membership.role).into();
            info.advertise_addr.clone_from(&membership.advertise_addr);
            info.leader = manager.as_ref().is_some_and(|manager| manager.leadership().leads());
            info.managers = membership
                .managers
                .into_iter()
                .map(|addr| ManagerAddr { node_id: String::new(), addr })
                .collect();
        }
        Ok(Response::new(info))
    }

    async fn init(&self, request: Request<InitRequest>) -> Result<Response<InitResponse>, Status> {
        let (node, request) = (self.node.clone(), request.into_inner());
        Ok(Response::new(made(to_its_end(async move { node.init(request).await }).await?)))
    }

    async fn join(&self, request: Request<SwarmJoinRequest>) -> Result<Response<SwarmJoinResponse>, Status> {
        let (node, request) = (self.node.clone(), request.into_inner());
        let membership = to_its_end(async move { node.join(request).await }).await?;
        let role = wire::Role::from(membership.role).into();
        Ok(Response::new(SwarmJoinResponse { node_id: membership.node.to_string(), role }))
    }

    async fn leave(
        &self,
        request: Request<SwarmLeaveRequest>,
    ) -> Result<Response<SwarmLeaveResponse>, Status> {
        let (node, force) = (self.node.clone(), request.into_inner().force);
        to_its_end(async move { node.leave(force).await }).await?;
        Ok(Response::new(SwarmLeaveResponse {}))
    }

    async fn unlock(&self, request: Request<UnlockRequest>) -> Result<Response<UnlockResponse>, Status> {
        let key = request.into_inner().key.parse::<UnlockKey>();
        let key = key.map_err(|error| Status::invalid_argument(error.to_string()))?;
        self.node.unlock(&key).await.map_err(of_node)?;
        Ok(Response::new(UnlockResponse {}))
    }

    async fn get_disk_usage(
        &self,
        _: Request<wire::GetDiskUsageRequest>,
    ) -> Result<Response<wire::GetDiskUsageResponse>, Status> {
        disk_usage::measure(&self.node, &self.store).await.map(Response::new)
    }

    async fn load_image(
        &self,
        request: Request<Streaming<LoadImageRequest>>,
    ) -> Result<Response<LoadImageResponse>, Status> {
        let loaded = images::load(&self.node, &self.store, request.into_inner(), None).await?;
        Ok(Response::new(images::load_response(&loaded)))
    }

    async fn pull_image(
        &self,
        request: Request<PullImageRequest>,
    ) -> Result<Response<Self::PullImageStream>, Status> {
        let steps =
            images::pull(self.store.clone(), self.node.clone(), actor_of(&request), request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(steps)))
    }

    async fn list_images(
        &self,
        _: Request<ListImagesRequest>,
    ) -> Result<Response<ListImagesResponse>, Status> {
        images::list(&self.store).await.map(Response::new)
    }

    async fn inspect_image(
        &self,
        request: Request<InspectImageRequest>,
    ) -> Result<Response<InspectImageResponse>, Status> {
        images::inspect(&self.store, request.into_inner()).await.map(Response::new)
    }

    async fn resolve_image(
        &self,
        request: Request<ResolveImageRequest>,
    ) -> Result<Response<ResolveImageResponse>, Status> {
        resolve::resolve(&self.node, &self.store, request.into_inner()).await.map(Response::new)
    }

    async fn remove_image(
        &self,
        request: Request<RemoveImageRequest>,
    ) -> Result<Response<RemoveImageResponse>, Status> {
        let in_use = self.in_use().await?;
        images::remove(&self.node, &self.store, request.into_inner(), in_use).await.map(Response::new)
    }

    async fn prune_images(
        &self,
        request: Request<PruneImagesRequest>,
    ) -> Result<Response<PruneImagesResponse>, Status> {
        let in_use = self.in_use().await?;
        archives::prune(&self.node, &self.store, request.into_inner(), in_use).await.map(Response::new)
    }

    async fn tag_image(
        &self,
        request: Request<TagImageRequest>,
    ) -> Result<Response<TagImageResponse>, Status> {
        archives::tag(&self.node, &self.store, request.into_inner()).await.map(Response::new)
    }

    async fn save_images(
        &self,
        request: Request<SaveImagesRequest>,
    ) -> Result<Response<Self::SaveImagesStream>, Status> {
        let pieces = archives::save(&self.node, &self.store, request.into_inner()).await?;
        Ok(Response::new(ReceiverStream::new(pieces)))
    }

    async fn push_image(
        &self,
        request: Request<PushImageRequest>,
    ) -> Result<Response<Self::PushImageStream>, Status> {
        let steps =
            push::push(self.store.clone(), self.node.clone(), actor_of(&request), request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(steps)))
    }

    async fn check_login(
        &self,
        request: Request<CheckLoginRequest>,
    ) -> Result<Response<CheckLoginResponse>, Status> {
        let registries = Registries::of(&self.node);
        resolve::check_login(&registries, request.into_inner()).await.map(Response::new)
    }

    async fn list_volumes(
        &self,
        _: Request<ListVolumesRequest>,
    ) -> Result<Response<ListVolumesResponse>, Status> {
        volumes::list(&self.node).await.map(Response::new)
    }

    async fn create_volume(
        &self,
        request: Request<CreateVolumeRequest>,
    ) -> Result<Response<LocalVolume>, Status> {
        volumes::create(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn remove_volume(
        &self,
        request: Request<RemoveVolumeRequest>,
    ) -> Result<Response<RemoveVolumeResponse>, Status> {
        volumes::remove(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn prune_volumes(
        &self,
        request: Request<wire::PruneVolumesRequest>,
    ) -> Result<Response<wire::PruneVolumesResponse>, Status> {
        volumes::prune(&self.node, request.into_inner()).await.map(Response::new)
    }
}

impl LocalService {
    /// Returns a function that finds a running container of an image. Without an agent, as on a locked node, it finds
    /// none; the image store's holds still protect the layers.
    pub(crate) async fn in_use(&self) -> Result<impl Fn(ImageId) -> ImageUse + Send + 'static, Status> {
        let running = match self.node.existing_engine().await.ok().flatten() {
            Some(agent) => agent.running_images().await.map_err(|error| images::of_store(&error))?,
            None => BTreeMap::new(),
        };
        Ok(move |image| running.get(&image).map_or(ImageUse::Unused, |task| ImageUse::Running(task.clone())))
    }
}

/// As docker calls it.
fn state_word(standing: &Standing) -> &'static str {
    match standing {
        Standing::Outside => "inactive",
        Standing::Changing => "pending",
        Standing::Locked(_) => "locked",
        Standing::Trouble(_) => "error",
        Standing::Active(_) => "active",
    }
}

/// What is told of a cluster that this node has made.
pub(crate) fn made(made: Initialized) -> InitResponse {
    InitResponse {
        node_id: made.membership.node.to_string(),
        worker_token: made.worker_token.to_string(),
        manager_token: made.manager_token.to_string(),
        advertise_addr: made.membership.advertise_addr,
    }
}

/// Brings a change of the node's membership to its end, also if whoever asked for it goes: half of one would leave the node without
/// a place, in a cluster or outside.
pub(crate) async fn to_its_end<T: Send + 'static>(
    change: impl Future<Output = Result<T, NodeError>> + Send + 'static,
) -> Result<T, Status> {
    match tokio::spawn(change).await {
        Ok(changed) => changed.map_err(of_node),
        Err(error) => Err(Status::internal(error.to_string())),
    }
}

fn of_node(error: NodeError) -> Status {
    let text = full_chain(&error);
    match error {
        NodeError::Problems(problems) => problems.into(),
        NodeError::Vault(VaultError::WrongKey { .. }) => Status::permission_denied(text),
        NodeError::Active
        | NodeError::Unresumed(_)
        | NodeError::Inactive
        | NodeError::Stopping
        | NodeError::StillJoining(_)
        | NodeError::Needed(_)
        | NodeError::HasReplicas
        | NodeError::NothingLeft
        | NodeError::HasMajority
        | NodeError::AtWork(_)
        | NodeError::GoesOn(_)
        | NodeError::Outlived
        | NodeError::Vault(VaultError::Locked { .. } | VaultError::NotLocked)
        | NodeError::Backup(_)
        | NodeError::BackupBlobs(_)
        | NodeError::Bucket(_)
        | NodeError::Refound(ForceNewClusterError::NoCluster | ForceNewClusterError::Gap(_))
        | NodeError::Listen { .. }
        | NodeError::Enrol(_)
        | NodeError::Manager(StartError::Join(_)) => Status::failed_precondition(text),
        _ => Status::internal(text),
    }
}
