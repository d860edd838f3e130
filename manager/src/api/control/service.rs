//! The control RPCs: each hands over to the file of its noun.

use super::passwords::shown;
use crate::{
    api::event_log::EventLog,
    clock::Clock,
    consensus::{leadership::Leadership, store::Store},
    dispatcher::{Hub, LogBroker, NetworkQuestions, VolumeRefresh},
    images::Images,
    leader::image_watch::LookUp,
    replication::Replication,
    rpc::status::{author_of, of_propose},
    volume_backups::VolumeBackups,
};
use futures::{Stream, StreamExt};
use manager_core::authz::Redaction;
use manager_core::state::State;
use pki::Credentials;
use proto::{
    model::User,
    wire::{self, control_server},
};
use std::{ops::Deref, pin::Pin, sync::Arc};
use tonic::{Request, Response, Status};

/// Answers people.
#[derive(Clone)]
pub struct ControlService {
    /// The state, which is changed in the name of whoever makes a call.
    pub store: Store,
    /// The rest, which all calls share.
    pub deps: Arc<ControlDeps>,
}

/// What calls are answered with besides the state.
pub struct ControlDeps {
    /// Who leads.
    pub leadership: Leadership,
    /// The agents' sessions.
    pub hub: Hub,
    /// Image distribution.
    pub images: Images,
    /// Updates the volume records.
    pub volumes: VolumeRefresh,
    /// Snapshots, restores and moves of volumes.
    pub volume_backups: VolumeBackups,
    /// Replicated volumes.
    pub replication: Replication,
    /// Queries external registries.
    pub registries: Arc<dyn LookUp>,
    /// The log streams.
    pub logs: LogBroker,
    /// What nodes are asked about networks.
    pub questions: NetworkQuestions,
    /// What happened.
    pub events: EventLog,
    /// The leader's clock.
    pub clock: Clock,
    /// By which those know this manager that sign in its place.
    pub credentials: Credentials,
}

impl Deref for ControlService {
    type Target = ControlDeps;

    fn deref(&self) -> &ControlDeps {
        &self.deps
    }
}

pub(super) type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl ControlService {
    /// The service for a listener.
    pub fn server(self) -> control_server::ControlServer<Self> {
        control_server::ControlServer::new(self)
    }

    /// The state with every change acknowledged so far, as far as the caller may see it.
    pub(super) async fn state(&self) -> Result<State, Status> {
        let state = self.store.current().await.map_err(of_propose)?;
        Ok(match self.store.author() {
            Some(author) => author.seen(state),
            None => state,
        })
    }

    /// The state with every change acknowledged so far, unless this manager has been replaced without knowing: for deciding
    /// on changes that expect what they rest on.
    pub(super) async fn recent_state(&self) -> Result<State, Status> {
        self.store.settle().await.map_err(of_propose)?;
        let state = self.store.snapshot();
        Ok(match self.store.author() {
            Some(author) => author.seen(state),
            None => state,
        })
    }

    /// The person who makes a call; `None` for root and managers.
    pub(super) fn person(&self) -> Option<&User> {
        self.store.author()?.person.as_ref()
    }

    /// Returns warnings without the names that the caller must not learn.
    pub(super) fn redacted(&self, state: &State, warnings: Vec<String>) -> Vec<String> {
        let user = self.person().filter(|_| !warnings.is_empty());
        match user.and_then(|user| Redaction::new(user, state, &[])) {
            Some(redaction) => warnings.iter().map(|warning| redaction.apply(warning)).collect(),
            None => warnings,
        }
    }

    /// The service in the name of whoever makes a call.
    fn by<T>(&self, request: &Request<T>) -> Result<Self, Status> {
        Ok(Self { store: self.store.by(author_of(request)?), deps: self.deps.clone() })
    }
}

/// Implements the service: each unary call goes to the method of the same name in its noun's file.
macro_rules! control {
    ($($method:ident($request:ident) -> $answer:ident;)*) => {
        #[proto::rpc_service]
        impl control_server::Control for ControlService {
            type WatchServiceStream = Answers<wire::ServiceView>;
            type LogsStream = Answers<wire::LogChunk>;
            type WatchEventsStream = Answers<wire::ClusterEvents>;

            async fn watch_service(
                &self,
                request: Request<wire::WatchServiceRequest>,
            ) -> Result<Response<Self::WatchServiceStream>, Status> {
                let own = self.by(&request)?;
                let (views, caller) = (own.watch(request.into_inner()).await?, own.person().cloned());
                let views = views.map(move |view| view.map(|view| shown(view, caller.as_ref())));
                let views: Self::WatchServiceStream = Box::pin(views);
                Ok(Response::new(views))
            }

            async fn logs(&self, request: Request<wire::LogsRequest>) -> Result<Response<Self::LogsStream>, Status> {
                self.by(&request)?.read_logs(request.into_inner()).await.map(Response::new)
            }

            async fn watch_events(
                &self,
                request: Request<wire::WatchEventsRequest>,
            ) -> Result<Response<Self::WatchEventsStream>, Status> {
                self.by(&request)?.read_events(request.into_inner()).await.map(Response::new)
            }

            $(async fn $method(&self, request: Request<wire::$request>) -> Result<Response<wire::$answer>, Status> {
                let own = self.by(&request)?;
                let answer = ControlService::$method(&own, request).await?;
                Ok(Response::new(shown(answer, own.person())))
            })*
        }
    };
}

control! {
    get_cluster(GetClusterRequest) -> Cluster;
    update_cluster(UpdateClusterRequest) -> Cluster;
    get_join_tokens(GetJoinTokensRequest) -> JoinTokensResponse;
    rotate_join_token(RotateJoinTokenRequest) -> JoinTokensResponse;
    list_nodes(ListNodesRequest) -> ListNodesResponse;
    get_node(GetNodeRequest) -> Node;
    update_node(UpdateNodeRequest) -> Node;
    remove_node(RemoveNodeRequest) -> RemoveNodeResponse;
    list_moves(ListMovesRequest) -> ListMovesResponse;
    rebalance(RebalanceRequest) -> RebalanceResponse;
    reboot_nodes(RebootNodesRequest) -> RebootNodesResponse;
    create_service(CreateServiceRequest) -> Service;
    list_services(ListServicesRequest) -> ListServicesResponse;
    get_service(GetServiceRequest) -> Service;
    update_service(UpdateServiceRequest) -> Service;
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
    create_network(CreateNetworkRequest) -> Network;
    list_networks(ListNetworksRequest) -> ListNetworksResponse;
    get_network(GetNetworkRequest) -> Network;
    remove_network(RemoveNetworkRequest) -> RemoveNetworkResponse;
    connect_task(ConnectTaskRequest) -> Task;
    disconnect_task(DisconnectTaskRequest) -> Task;
    check_networks(CheckNetworksRequest) -> CheckNetworksResponse;
    create_payload(CreatePayloadRequest) -> Payload;
    list_payloads(ListPayloadsRequest) -> ListPayloadsResponse;
    get_payload(GetPayloadRequest) -> Payload;
    update_payload(UpdatePayloadRequest) -> UpdatePayloadResponse;
    remove_payload(RemovePayloadRequest) -> RemovePayloadResponse;
    set_registry_login(SetRegistryLoginRequest) -> SharedLogin;
    list_registry_logins(ListRegistryLoginsRequest) -> ListRegistryLoginsResponse;
    remove_registry_login(RemoveRegistryLoginRequest) -> RemoveRegistryLoginResponse;
    apply_stack(ApplyStackRequest) -> ApplyStackResponse;
    list_releases(ListReleasesRequest) -> ListReleasesResponse;
    rollback_stack(RollbackStackRequest) -> ApplyStackResponse;
    list_stacks(ListStacksRequest) -> ListStacksResponse;
    get_stack(GetStackRequest) -> Stack;
    remove_stack(RemoveStackRequest) -> RemoveStackResponse;
}
