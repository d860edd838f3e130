//! Local API for standalone containers, which users run on this node alongside those of services.

use crate::{
    api::containers::{Outputs, told},
    node::{Node, Snapshot, Standing},
};
use futures::{Stream, StreamExt};
use manager::api::container_proxy::check_confinement;
use proto::{
    error_chain::full_chain,
    model::{Alias, Problems, ServiceSpec, TaskId, Timestamp},
    wire::{
        self, ClusterEvents, ConnectContainerRequest, ConnectContainerResponse, ContainerStdin,
        CreateContainerRequest, CreateContainerResponse, DisconnectContainerRequest,
        DisconnectContainerResponse, NetworkAttachment, RemoveContainerRequest, RemoveContainerResponse,
        StartContainerRequest, StopContainerRequest, StopContainerResponse, WaitContainerRequest,
        WaitContainerResponse, WatchEventsRequest,
    },
};
use std::{
    pin::Pin,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tonic::Status;
use worker::{Join, PlaceError, Removal, StandaloneContainers, StandaloneError, Stdin, ledger::OwnTask};

/// What happens to containers.
pub type Events = Pin<Box<dyn Stream<Item = Result<ClusterEvents, Status>> + Send>>;

/// What docker says of a container that could not be run at all.
const NOT_RUN: i32 = 125;

/// Makes a container ready to be started.
pub async fn create(node: &Node, request: CreateContainerRequest) -> Result<CreateContainerResponse, Status> {
    let snapshot = place(node).await?;
    let stdin = match request.stdin() {
        ContainerStdin::None => Stdin::None,
        ContainerStdin::Once => Stdin::Once,
        ContainerStdin::Kept => Stdin::Kept,
    };
    let mut spec = request.spec.ok_or_else(|| Status::invalid_argument("a container spec is required"))?;
    let joins = joins(&mut spec).map_err(|problems| Status::invalid_argument(problems.to_string()))?;
    let spec =
        ServiceSpec::try_from(spec).map_err(|problems| Status::invalid_argument(problems.to_string()))?;
    // Workers don't know what the cluster allows.
    if let Some(manager) = &snapshot.manager {
        check_confinement(&manager.store().snapshot(), &spec.task.container.confinement)?;
    }
    let mut bits = [0; 16];
    getrandom::fill(&mut bits)
        .map_err(|error| Status::internal(format!("cannot generate a random ID: {error}")))?;
    let id = TaskId::from_bits(u128::from_ne_bytes(bits));
    let own = OwnTask { remove_when_ended: request.remove_when_ended, stdin };
    snapshot.agent.own().create(id, spec, joins, own, now()).await.map_err(refused)?;
    Ok(CreateContainerResponse { id: id.to_string() })
}

/// Takes the networks of the cluster out of a spec: the managers find them by their names.
fn joins(spec: &mut wire::ServiceSpec) -> Result<Vec<Join>, Problems> {
    let mut problems = Problems::default();
    let attachments =
        spec.task.as_mut().map(|task| std::mem::take(&mut task.attachments)).unwrap_or_default();
    let joins = attachments.into_iter().map(|it| join(it, "--network-alias", &mut problems)).collect();
    problems.finish(joins)
}

fn join(attachment: NetworkAttachment, option: &str, problems: &mut Problems) -> Join {
    let aliases = attachment.aliases.iter().map(|alias| alias.parse::<Alias>());
    Join { network: attachment.network, aliases: problems.take_all(option, aliases).into_iter().collect() }
}

/// Has it be in one more network of the cluster.
pub async fn connect(
    node: &Node,
    request: ConnectContainerRequest,
) -> Result<ConnectContainerResponse, Status> {
    let mut problems = Problems::default();
    let join = join(request.network.unwrap_or_default(), "--alias", &mut problems);
    let join = problems.finish(join).map_err(|problems| Status::invalid_argument(problems.to_string()))?;
    let own = of(node).await?;
    let task = own.find(&request.container).await.map_err(refused)?;
    own.connect(&task, join).await.map_err(refused)?;
    Ok(ConnectContainerResponse {})
}

/// Has it leave one.
pub async fn disconnect(
    node: &Node,
    request: DisconnectContainerRequest,
) -> Result<DisconnectContainerResponse, Status> {
    let own = of(node).await?;
    let task = own.find(&request.container).await.map_err(refused)?;
    own.disconnect(&task, &request.network).await.map_err(refused)?;
    Ok(DisconnectContainerResponse {})
}

/// Starts it.
pub async fn start(node: &Node, request: StartContainerRequest) -> Result<Outputs, Status> {
    let own = of(node).await?;
    let task = own.find(&request.container).await.map_err(refused)?;
    own.start(&task).await.map(told).map_err(refused)
}

/// Has it end.
pub async fn stop(node: &Node, request: StopContainerRequest) -> Result<StopContainerResponse, Status> {
    let own = of(node).await?;
    let task = own.find(&request.container).await.map_err(refused)?;
    own.stop(&task, request.grace_ms.map(Duration::from_millis)).await.map_err(refused)?;
    Ok(StopContainerResponse {})
}

/// Waits for its end. One that nobody has started has no other exit code than 0, as in docker.
pub async fn wait(node: &Node, request: WaitContainerRequest) -> Result<WaitContainerResponse, Status> {
    let own = of(node).await?;
    let task = own.find(&request.container).await.map_err(refused)?;
    let status = own.wait(&task, request.next_end).await.map_err(refused)?;
    if request.removed {
        own.until_gone(task.id).await;
    }
    let Some(status) = status else { return Ok(WaitContainerResponse::default()) };
    let error = status.error.filter(|_| status.running_at.is_none()).unwrap_or_default().into();
    Ok(WaitContainerResponse { code: status.exit.map_or(NOT_RUN, |exit| exit.code), error })
}

/// Removes it.
pub async fn remove(node: &Node, request: RemoveContainerRequest) -> Result<RemoveContainerResponse, Status> {
    let own = of(node).await?;
    let task = own.find(&request.container).await.map_err(refused)?;
    let removal = Removal { force: request.force, volumes: request.volumes };
    own.remove(&task, removal).await.map_err(refused)?;
    Ok(RemoveContainerResponse {})
}

/// Tells what happens to them.
pub async fn watch(node: &Node, request: WatchEventsRequest) -> Result<Events, Status> {
    Ok(Box::pin(of(node).await?.events().follow(request).map(Ok)))
}

async fn of(node: &Node) -> Result<StandaloneContainers, Status> {
    Ok(place(node).await?.agent.own().clone())
}

/// The node with its agent, which runs only while it is in a cluster.
pub async fn place(node: &Node) -> Result<Box<Snapshot>, Status> {
    match node.settled().await {
        Standing::Active(snapshot) => Ok(snapshot),
        Standing::Outside => Err(Status::failed_precondition(
            "this node cannot run containers until it is part of a cluster: run `shoal swarm init` to create a \
             single-node cluster, or `shoal swarm join` to join one",
        )),
        Standing::Changing => {
            Err(Status::unavailable("this node is joining or leaving a cluster: try again shortly"))
        }
        Standing::Locked(reason) => Err(Status::failed_precondition(reason)),
        Standing::Trouble(reason) => Err(Status::unavailable(format!(
            "this node cannot run new containers until it rejoins the cluster: {reason}"
        ))),
    }
}

fn refused(error: StandaloneError) -> Status {
    let text = full_chain(&error);
    match error {
        StandaloneError::Options(_) => Status::invalid_argument(text),
        StandaloneError::Find(_) => Status::not_found(text),
        StandaloneError::NameTaken { .. } => Status::already_exists(text),
        StandaloneError::Place(
            PlaceError::CutOff | PlaceError::Unanswered(_) | PlaceError::Untold | PlaceError::Slow,
        ) => Status::unavailable(text),
        StandaloneError::Place(_)
        | StandaloneError::Publishing(_)
        | StandaloneError::Volumes(_)
        | StandaloneError::Device(_)
        | StandaloneError::Started { .. }
        | StandaloneError::Running { .. } => Status::failed_precondition(text),
        StandaloneError::Ended => Status::unavailable(text),
        StandaloneError::Ledger(_) => Status::internal(text),
    }
}

fn now() -> Timestamp {
    // A clock before 1970 is wrong anyway.
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
