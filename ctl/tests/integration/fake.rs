//! A daemon that answers as a test tells it to, and remembers what it was asked.

use crate::{
    fake_builds::BuildScript, fake_engine::EngineScript, fake_ingress::IngressScript,
    fake_volumes::VolumeScript,
};
use proto::wire::{
    UnlockRequest, UnlockResponse,
    builds_server::BuildsServer,
    control_server::{Control, ControlServer},
    ingress_server::IngressServer,
    node_engine_server::NodeEngineServer,
    node_local_server::{NodeLocal, NodeLocalServer},
    volume_backups_server::VolumeBackupsServer,
    *,
};
use std::{
    collections::VecDeque,
    pin::Pin,
    process::Output,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tempfile::TempDir;
use tokio::{net::UnixListener, process::Command, sync::mpsc, task::JoinHandle};
use tokio_stream::{
    Stream, StreamExt,
    wrappers::{ReceiverStream, UnixListenerStream},
};
use tonic::{Request, Response, Status, Streaming, transport::Server};

/// What the daemon answers, and what it was asked.
#[derive(Debug, Default)]
pub struct Script {
    /// The one service there is; its version must be named by updates.
    pub service: Service,
    /// The logins that came with new services.
    pub logins: Vec<RegistryLogin>,
    /// The networks there are.
    pub networks: Vec<Network>,
    /// What the nodes have of networks.
    pub checked: Vec<CheckedNode>,
    /// How often another client changes the service just before an update arrives.
    pub meddling: u32,
    /// Answers every call about the cluster, if set.
    pub refusal: Option<Status>,
    /// What the watch of the service shows, one after another; then it stays open.
    pub views: VecDeque<ServiceView>,
    /// Lines of any task's log.
    pub log: Vec<String>,
    /// Whether logs do not end after their lines.
    pub log_stays_open: bool,
    /// What the node says of itself.
    pub info: InfoResponse,
    /// What the name of any image stands for; itself if not set.
    pub resolved: Option<ResolveImageResponse>,
    /// The names of the calls that came in.
    pub calls: Vec<&'static str>,
    /// The stacks that were asked for.
    pub applied: Vec<ApplyStackRequest>,
    /// The releases that successive responses have, the oldest first. The last list repeats; an empty one is an election.
    pub releases: VecDeque<Vec<Release>>,
    /// The requested rollbacks of stacks.
    pub rollbacks: Vec<RollbackStackRequest>,
    /// Bytes of the image that was loaded.
    pub loaded: Vec<u8>,
    /// The builder.
    pub builds: BuildScript,
    /// The container engine.
    pub engine: EngineScript,
    /// The routes and certificates.
    pub ingress: IngressScript,
    /// The operations on volumes.
    pub volumes: VolumeScript,
    /// The cluster object. Without one, its RPCs are unimplemented.
    pub cluster: Option<Cluster>,
    /// The states of encryption that successive reads show once it is requested.
    pub encryption: VecDeque<EncryptionStatus>,
}

impl Script {
    fn next_releases(&mut self) -> Vec<Release> {
        let next =
            if self.releases.len() > 1 { self.releases.pop_front() } else { self.releases.front().cloned() };
        next.unwrap_or_default()
    }

    /// The place of the network that is called so.
    fn network(&self, name: &str) -> Result<usize, Status> {
        let called = |network: &Network| {
            network.id == name || network.spec.as_ref().is_some_and(|spec| spec.name == name)
        };
        let missing = || Status::not_found(format!("network `{name}` was not found"));
        self.networks.iter().position(called).ok_or_else(missing)
    }
}

/// The running daemon; it ends when this is dropped.
pub struct Fake {
    folder: TempDir,
    script: Arc<Mutex<Script>>,
    server: JoinHandle<()>,
}

impl Fake {
    /// Starts to listen on a socket of its own.
    pub fn start(script: Script) -> Fake {
        let folder = tempfile::tempdir().expect("temp folder");
        let listener = UnixListener::bind(folder.path().join("shoal.sock")).expect("bind");
        let script = Arc::new(Mutex::new(script));
        let router = Server::builder()
            .add_service(BuildsServer::new(Daemon(script.clone())))
            .add_service(ControlServer::new(Daemon(script.clone())))
            .add_service(IngressServer::new(Daemon(script.clone())))
            .add_service(NodeEngineServer::new(Daemon(script.clone())))
            .add_service(NodeLocalServer::new(Daemon(script.clone())))
            .add_service(log_search_server::LogSearchServer::new(Daemon(script.clone())))
            .add_service(replication_server::ReplicationServer::new(Daemon(script.clone())))
            .add_service(VolumeBackupsServer::new(Daemon(script.clone())));
        let server = tokio::spawn(async move {
            router.serve_with_incoming(UnixListenerStream::new(listener)).await.expect("serve");
        });
        Fake { folder, script, server }
    }

    /// What was asked so far.
    pub fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Where it listens, as `--host` has it.
    pub fn host(&self) -> String {
        format!("unix://{}", self.folder.path().join("shoal.sock").display())
    }

    /// A command that talks to this daemon.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_shoal"));
        command.args(args).env("SHOAL_HOST", self.host()).kill_on_drop(true);
        command
    }

    /// Runs a command to its end.
    pub async fn shoal(&self, args: &[&str]) -> Ran {
        self.command(args).output().await.expect("run shoal").into()
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// What a command printed and how it ended.
#[derive(Debug, PartialEq, Eq)]
pub struct Ran {
    pub stdout: String,
    pub stderr: String,
    pub status: i32,
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        Ran {
            stdout: String::from_utf8(output.stdout).expect("text"),
            stderr: String::from_utf8(output.stderr).expect("text"),
            status: output.status.code().expect("was not ended by a signal"),
        }
    }
}

#[derive(Clone)]
pub struct Daemon(Arc<Mutex<Script>>);

impl Daemon {
    /// Returns the script without recording a call, and regardless of `refusal`.
    pub fn script(&self) -> MutexGuard<'_, Script> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn called(&self, name: &'static str) -> Result<MutexGuard<'_, Script>, Status> {
        let mut script = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        script.calls.push(name);
        script.refusal.clone().map_or(Ok(script), Err)
    }
}

pub type RpcResult<T> = Result<Response<T>, Status>;
pub type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Implements RPCs that no test sends. The signature is written out, because `rpc_service` does not expand macros.
macro_rules! not_scripted {
    ($($name:ident($request:ty) -> $response:ty;)*) => {$(
        fn $name<'a, 'out>(
            &'a self,
            _: Request<$request>,
        ) -> Pin<Box<dyn Future<Output = RpcResult<$response>> + Send + 'out>>
        where
            'a: 'out,
            Self: 'out,
        {
            Box::pin(async { Err(Status::unimplemented(stringify!($name))) })
        }
    )*};
}
pub(crate) use not_scripted;

#[proto::rpc_service]
impl Control for Daemon {
    type WatchServiceStream = Answers<ServiceView>;
    type LogsStream = Answers<LogChunk>;
    type WatchEventsStream = Answers<ClusterEvents>;

    async fn get_cluster(&self, _: Request<GetClusterRequest>) -> RpcResult<Cluster> {
        let script = &mut *self.script();
        let cluster = script.cluster.as_mut().ok_or_else(|| Status::unimplemented("get_cluster"))?;
        let data_path = cluster.spec.as_ref().and_then(|spec| spec.data_path).unwrap_or_default();
        if data_path.encrypted
            && let Some(next) = script.encryption.pop_front()
        {
            cluster.encryption = Some(next);
        }
        Ok(Response::new(cluster.clone()))
    }

    async fn update_cluster(&self, request: Request<UpdateClusterRequest>) -> RpcResult<Cluster> {
        let mut script = self.called("update_cluster")?;
        let cluster = script.cluster.as_mut().ok_or_else(|| Status::unimplemented("update_cluster"))?;
        cluster.spec = request.into_inner().spec;
        Ok(Response::new(cluster.clone()))
    }

    async fn list_services(&self, _: Request<ListServicesRequest>) -> RpcResult<ListServicesResponse> {
        let services = vec![self.called("list_services")?.service.clone()];
        Ok(Response::new(ListServicesResponse { services }))
    }

    async fn get_service(&self, request: Request<GetServiceRequest>) -> RpcResult<Service> {
        let service = self.called("get_service")?.service.clone();
        let name = request.into_inner().service;
        let found = name == service.id || service.spec.as_ref().is_some_and(|spec| spec.name == name);
        found
            .then(|| Response::new(service))
            .ok_or_else(|| Status::not_found(format!("service `{name}` was not found")))
    }

    async fn create_service(&self, request: Request<CreateServiceRequest>) -> RpcResult<Service> {
        let mut script = self.called("create_service")?;
        let CreateServiceRequest { spec, registry_login } = request.into_inner();
        script.service.spec = spec;
        script.logins.extend(registry_login);
        Ok(Response::new(script.service.clone()))
    }

    async fn update_service(&self, request: Request<UpdateServiceRequest>) -> RpcResult<Service> {
        let mut script = self.called("update_service")?;
        let request = request.into_inner();
        if script.meddling > 0 {
            script.meddling -= 1;
            script.service.version += 1;
        }
        if request.version != script.service.version {
            return Err(Status::aborted("update out of sequence"));
        }
        script.service.spec = request.spec;
        script.service.version += 1;
        Ok(Response::new(script.service.clone()))
    }

    async fn watch_service(&self, _: Request<WatchServiceRequest>) -> RpcResult<Self::WatchServiceStream> {
        let views: Vec<_> = self.called("watch_service")?.views.drain(..).map(Ok).collect();
        Ok(Response::new(Box::pin(tokio_stream::iter(views).chain(tokio_stream::pending()))))
    }

    async fn logs(&self, request: Request<LogsRequest>) -> RpcResult<Self::LogsStream> {
        let task_id = request.into_inner().target;
        let line = |text: &String| LogLine { data: format!("{text}\n").into_bytes(), ..Default::default() };
        let script = self.called("logs")?;
        let lines = script.log.iter().map(line).collect();
        let (sender, chunks) = mpsc::channel(1);
        sender.try_send(Ok(LogChunk { task_id, lines, warning: String::new() })).expect("has room");
        if script.log_stays_open {
            tokio::spawn(async move { sender.closed().await });
        }
        Ok(Response::new(Box::pin(ReceiverStream::new(chunks))))
    }

    async fn create_network(&self, request: Request<CreateNetworkRequest>) -> RpcResult<Network> {
        let mut script = self.called("create_network")?;
        let network = Network { id: "n".repeat(25), spec: request.into_inner().spec, ..Default::default() };
        script.networks.push(network.clone());
        Ok(Response::new(network))
    }

    async fn list_networks(&self, _: Request<ListNetworksRequest>) -> RpcResult<ListNetworksResponse> {
        let networks = self.called("list_networks")?.networks.clone();
        Ok(Response::new(ListNetworksResponse { networks }))
    }

    async fn check_networks(
        &self,
        request: Request<CheckNetworksRequest>,
    ) -> RpcResult<CheckNetworksResponse> {
        let script = self.called("check_networks")?;
        let name = request.into_inner().network;
        if !name.is_empty() {
            script.network(&name)?;
        }
        Ok(Response::new(CheckNetworksResponse { nodes: script.checked.clone() }))
    }

    async fn get_network(&self, request: Request<GetNetworkRequest>) -> RpcResult<Network> {
        let script = self.called("get_network")?;
        let nth = script.network(&request.into_inner().network)?;
        Ok(Response::new(script.networks[nth].clone()))
    }

    async fn remove_network(
        &self,
        request: Request<RemoveNetworkRequest>,
    ) -> RpcResult<RemoveNetworkResponse> {
        let mut script = self.called("remove_network")?;
        let nth = script.network(&request.into_inner().network)?;
        if !script.networks[nth].service_ids.is_empty() {
            return Err(Status::failed_precondition("a service uses the network"));
        }
        Ok(Response::new(RemoveNetworkResponse { id: script.networks.remove(nth).id }))
    }

    async fn apply_stack(&self, request: Request<ApplyStackRequest>) -> RpcResult<ApplyStackResponse> {
        let mut script = self.called("apply_stack")?;
        let request = request.into_inner();
        let spec = request.spec.clone().unwrap_or_default();
        let created = |service: &StackService| StackChange {
            kind: stack_change::Kind::Service.into(),
            name: service.spec.as_ref().map(|spec| spec.name.clone()).unwrap_or_default(),
            action: stack_change::Action::Create.into(),
            ..Default::default()
        };
        let changes = spec.services.iter().map(created).collect();
        script.applied.push(request);
        let stack = Stack { spec: Some(spec), ..Default::default() };
        let services = vec![script.service.clone()];
        let release = script.next_releases().pop();
        Ok(Response::new(ApplyStackResponse {
            stack: Some(stack),
            changes,
            services,
            release,
            ..Default::default()
        }))
    }

    async fn list_releases(&self, _: Request<ListReleasesRequest>) -> RpcResult<ListReleasesResponse> {
        let releases = self.called("list_releases")?.next_releases();
        if releases.is_empty() {
            return Err(Status::unavailable("the cluster has no leader"));
        }
        Ok(Response::new(ListReleasesResponse { releases }))
    }

    async fn rollback_stack(&self, request: Request<RollbackStackRequest>) -> RpcResult<ApplyStackResponse> {
        let mut script = self.called("rollback_stack")?;
        script.rollbacks.push(request.into_inner());
        Ok(Response::new(ApplyStackResponse { release: script.next_releases().pop(), ..Default::default() }))
    }

    not_scripted! {
        list_stacks(ListStacksRequest) -> ListStacksResponse;
        get_stack(GetStackRequest) -> Stack;
        remove_stack(RemoveStackRequest) -> RemoveStackResponse;
        connect_task(ConnectTaskRequest) -> Task;
        disconnect_task(DisconnectTaskRequest) -> Task;
        set_registry_login(SetRegistryLoginRequest) -> SharedLogin;
        list_registry_logins(ListRegistryLoginsRequest) -> ListRegistryLoginsResponse;
        remove_registry_login(RemoveRegistryLoginRequest) -> RemoveRegistryLoginResponse;
        get_join_tokens(GetJoinTokensRequest) -> JoinTokensResponse;
        rotate_join_token(RotateJoinTokenRequest) -> JoinTokensResponse;
        list_nodes(ListNodesRequest) -> ListNodesResponse;
        get_node(GetNodeRequest) -> Node;
        update_node(UpdateNodeRequest) -> Node;
        remove_node(RemoveNodeRequest) -> RemoveNodeResponse;
        list_moves(ListMovesRequest) -> ListMovesResponse;
        rebalance(RebalanceRequest) -> RebalanceResponse;
        reboot_nodes(RebootNodesRequest) -> RebootNodesResponse;
        rollback_service(RollbackServiceRequest) -> Service;
        explain_service(ExplainServiceRequest) -> ExplainServiceResponse;
        control_rollout(ControlRolloutRequest) -> Service;
        start_job(StartJobRequest) -> Service;
        run_service(RunServiceRequest) -> Service;
        leave_data(LeaveDataRequest) -> Service;
        service_history(ServiceHistoryRequest) -> ServiceHistoryResponse;
        remove_service(RemoveServiceRequest) -> RemoveServiceResponse;
        list_tasks(ListTasksRequest) -> ListTasksResponse;
        get_task(GetTaskRequest) -> Task;
        watch_events(WatchEventsRequest) -> Self::WatchEventsStream;
        create_payload(CreatePayloadRequest) -> Payload;
        list_payloads(ListPayloadsRequest) -> ListPayloadsResponse;
        get_payload(GetPayloadRequest) -> Payload;
        update_payload(UpdatePayloadRequest) -> UpdatePayloadResponse;
        remove_payload(RemovePayloadRequest) -> RemovePayloadResponse;
    }
}

#[proto::rpc_service]
impl NodeLocal for Daemon {
    type PullImageStream = Answers<PullProgress>;
    type TransferVolumeStream = Answers<ContainerOutput>;
    type OpenContainerStream = Answers<ContainerOutput>;
    type SaveImagesStream = Answers<SaveImagesResponse>;
    type PushImageStream = Answers<PullProgress>;
    type StartContainerStream = Answers<ContainerOutput>;
    type WatchContainersStream = Answers<ClusterEvents>;

    async fn info(&self, _: Request<InfoRequest>) -> RpcResult<InfoResponse> {
        Ok(Response::new(self.0.lock().unwrap_or_else(PoisonError::into_inner).info.clone()))
    }

    async fn load_image(
        &self,
        request: Request<Streaming<LoadImageRequest>>,
    ) -> RpcResult<LoadImageResponse> {
        let mut pieces = request.into_inner();
        while let Some(piece) = pieces.message().await? {
            self.called("load_image")?.loaded.extend(piece.data);
        }
        let references = vec!["docker.io/library/box:1".to_owned()];
        Ok(Response::new(LoadImageResponse { references, ids: Vec::new() }))
    }

    async fn resolve_image(&self, request: Request<ResolveImageRequest>) -> RpcResult<ResolveImageResponse> {
        let reference = request.into_inner().reference;
        let resolved = self.0.lock().unwrap_or_else(PoisonError::into_inner).resolved.clone();
        Ok(Response::new(resolved.unwrap_or(ResolveImageResponse { reference, ..Default::default() })))
    }

    async fn inspect_image(&self, _: Request<InspectImageRequest>) -> RpcResult<InspectImageResponse> {
        Ok(Response::new(InspectImageResponse::default()))
    }

    async fn list_containers(&self, _: Request<ListContainersRequest>) -> RpcResult<ListContainersResponse> {
        let containers = self.script().engine.containers.clone();
        Ok(Response::new(ListContainersResponse { containers, ..Default::default() }))
    }

    async fn create_container(
        &self,
        request: Request<CreateContainerRequest>,
    ) -> RpcResult<CreateContainerResponse> {
        self.script().engine.created.push(request.into_inner());
        Ok(Response::new(CreateContainerResponse { id: "c".repeat(25), warnings: vec!["no swap".into()] }))
    }

    async fn start_container(
        &self,
        request: Request<StartContainerRequest>,
    ) -> RpcResult<Self::StartContainerStream> {
        self.script().engine.act::<()>("start", &request.into_inner().container)?;
        let started =
            ContainerOutput { kind: Some(container_output::Kind::Started(ProgramStarted::default())) };
        Ok(Response::new(Box::pin(tokio_stream::once(Ok(started)))))
    }

    async fn stop_container(
        &self,
        request: Request<StopContainerRequest>,
    ) -> RpcResult<StopContainerResponse> {
        let StopContainerRequest { container, grace_ms, signal } = request.into_inner();
        self.script().engine.act(&format!("stop {signal} {grace_ms:?}"), &container)
    }

    async fn remove_container(
        &self,
        request: Request<RemoveContainerRequest>,
    ) -> RpcResult<RemoveContainerResponse> {
        self.script().engine.act("remove", &request.into_inner().container)
    }

    not_scripted! {
        init(InitRequest) -> InitResponse;
        join(SwarmJoinRequest) -> SwarmJoinResponse;
        leave(SwarmLeaveRequest) -> SwarmLeaveResponse;
        unlock(UnlockRequest) -> UnlockResponse;
        get_disk_usage(GetDiskUsageRequest) -> GetDiskUsageResponse;
        pull_image(PullImageRequest) -> Self::PullImageStream;
        list_images(ListImagesRequest) -> ListImagesResponse;
        wait_container(WaitContainerRequest) -> WaitContainerResponse;
        connect_container(ConnectContainerRequest) -> ConnectContainerResponse;
        disconnect_container(DisconnectContainerRequest) -> DisconnectContainerResponse;
        watch_containers(WatchEventsRequest) -> Self::WatchContainersStream;
        remove_image(RemoveImageRequest) -> RemoveImageResponse;
        transfer_volume(Streaming<ContainerInput>) -> Self::TransferVolumeStream;
        open_container(Streaming<ContainerInput>) -> Self::OpenContainerStream;
        prune_images(PruneImagesRequest) -> PruneImagesResponse;
        tag_image(TagImageRequest) -> TagImageResponse;
        save_images(SaveImagesRequest) -> Self::SaveImagesStream;
        push_image(PushImageRequest) -> Self::PushImageStream;
        check_login(CheckLoginRequest) -> CheckLoginResponse;
        prune_volumes(PruneVolumesRequest) -> PruneVolumesResponse;
        list_volumes(ListVolumesRequest) -> ListVolumesResponse;
        create_volume(CreateVolumeRequest) -> LocalVolume;
        remove_volume(RemoveVolumeRequest) -> RemoveVolumeResponse;
    }
}

#[proto::rpc_service]
impl log_search_server::LogSearch for Daemon {
    type SearchLogsStream = Answers<LogBatch>;

    async fn search_logs(&self, request: Request<SearchLogsRequest>) -> RpcResult<Self::SearchLogsStream> {
        let request = LogsRequest { target: request.into_inner().service, options: None };
        let batch = |chunk: LogChunk| {
            let source = LogSource { task_id: chunk.task_id, ..Default::default() };
            LogBatch { source: Some(source), lines: chunk.lines, ..Default::default() }
        };
        let chunks = Control::logs(self, Request::new(request)).await?.into_inner();
        Ok(Response::new(Box::pin(futures::TryStreamExt::map_ok(chunks, batch))))
    }
}

#[proto::rpc_service]
impl replication_server::Replication for Daemon {
    async fn list_replicated_volumes(
        &self,
        _: Request<ListReplicatedVolumesRequest>,
    ) -> RpcResult<ListReplicatedVolumesResponse> {
        Ok(Response::new(ListReplicatedVolumesResponse::default()))
    }

    not_scripted! {
        set_replication(SetReplicationRequest) -> SetReplicationResponse;
    }
}
