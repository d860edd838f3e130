//! Finds containers and opens streams to them: directly on this node, or through the managers.

use crate::{ApiError, Backend, ClusterMembership, Door, absent};
use docker_core::container::{
    names::{LookupError, has_container, is_own, is_prefix, resolve},
    parts::KnownContainer,
};
use http::StatusCode;
use proto::backoff::Backoff;
use proto::wire::{
    ContainerInput, ContainerOutput, ContainerRequest, ContainerSize, ContainerState, GetTaskRequest,
    ListContainersRequest, ListNetworksRequest, LocalContainer, LogOptions, MeasureContainersRequest,
    container_input, container_output::Kind, container_request::Action, containers_client::ContainersClient,
};
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time::sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// Messages that may wait to be sent; then the client waits.
const INPUTS_MAX: usize = 4;
/// The first delay between two polls for a container's exit code.
const POLL_DELAY_MIN: Duration = Duration::from_millis(50);
/// The longest delay between two polls of a container that is still running.
const POLL_DELAY_MAX: Duration = Duration::from_secs(1);
/// The time allowed for the exit code of a stopped container to be recorded.
const EXIT_CODE_TIMEOUT: Duration = Duration::from_secs(10);

/// A container that was found.
#[derive(Debug, Clone)]
pub struct ResolvedContainer {
    /// What is known of it.
    pub known: KnownContainer,
    /// Whether this node has it.
    pub is_here: bool,
}

/// Both directions of a conversation.
pub struct Conversation {
    /// What is said to the container. Dropping it is the end of standard input.
    pub inputs: mpsc::Sender<ContainerInput>,
    /// What comes back.
    pub outputs: Streaming<ContainerOutput>,
}

/// Returns the containers of this node, and its tasks that have none.
pub async fn own(backend: &Backend) -> Result<Vec<KnownContainer>, ApiError> {
    Ok(KnownContainer::all(
        backend.node().list_containers(ListContainersRequest::default()).await?.into_inner(),
    ))
}

/// Measures containers of this node, and returns the sizes by ID.
pub async fn measure(
    backend: &Backend,
    containers: &[KnownContainer],
) -> Result<HashMap<String, ContainerSize>, ApiError> {
    // A request without IDs would measure all.
    if containers.is_empty() {
        return Ok(HashMap::new());
    }
    let ids = containers.iter().map(|known| known.id().to_owned()).collect();
    Ok(backend.engine().measure_containers(MeasureContainersRequest { ids }).await?.into_inner().sizes)
}

/// Finds a container by its name, its ID or a unique prefix. A manager also finds those of services on other nodes.
pub async fn find_container(backend: &Backend, name: &str) -> Result<ResolvedContainer, ApiError> {
    let listed = backend.node().list_containers(ListContainersRequest { container: name.to_owned() }).await?;
    match resolve(&KnownContainer::all(listed.into_inner()), name) {
        Ok(known) => return Ok(ResolvedContainer { known: known.clone(), is_here: true }),
        // `docker inspect` tries the other object types only after a 404.
        Err(error @ LookupError::Ambiguous(_)) => {
            return Err(ApiError::new(StatusCode::NOT_FOUND, error.to_string()));
        }
        Err(LookupError::Missing(_)) => {}
    }
    let wanted = name.strip_prefix('/').unwrap_or(name);
    if (backend.place)() != ClusterMembership::Manager || !(is_prefix(wanted) || wanted.contains('.')) {
        return Err(absent::container(name));
    }
    let mut control = backend.control()?;
    let task = match control.get_task(GetTaskRequest { task: wanted.to_owned() }).await {
        Ok(task) => task.into_inner(),
        // Without a quorum, clients must still learn that this node has no such container.
        Err(status) if matches!(status.code(), Code::NotFound | Code::Unavailable) => {
            return Err(absent::container(name));
        }
        Err(status) => return Err(status.into()),
    };
    if !has_container(&task) {
        return Err(absent::container(name));
    }
    let networks = control.list_networks(ListNetworksRequest {}).await?.into_inner().networks;
    let named = networks.into_iter().map(|network| (network.id, network.spec.unwrap_or_default().name));
    let container = LocalContainer { task: Some(task), ..Default::default() };
    Ok(ResolvedContainer {
        known: KnownContainer { container, network_names: named.collect() },
        is_here: false,
    })
}

/// Opens a stream to a container. On a manager, actions on a service's task go through the cluster, which audits them and
/// checks privileged ones against its allow list.
pub async fn open(
    backend: &Backend,
    found: &ResolvedContainer,
    action: Action,
) -> Result<Conversation, ApiError> {
    let task = found.known.task();
    let is_privileged = matches!(&action, Action::Exec(exec) if exec.privileged);
    let is_theirs = !is_own(&task) && (is_privileged || action.deed().is_some());
    if !found.is_here || (is_theirs && (backend.place)() == ClusterMembership::Manager) {
        let (inputs, to_send) = begin(&task.id, action.clone());
        match ContainersClient::<Door>::new(backend.door.clone()).open(to_send).await {
            Ok(opened) => return Ok(Conversation { inputs, outputs: opened.into_inner() }),
            // Nobody leads, or it has ended, and files can still be copied. The node's own log has it then.
            Err(status) if found.is_here && !is_privileged && has_not_begun(&status) => {}
            Err(status) => return Err(status.into()),
        }
    }
    let (inputs, to_send) = begin(&task.id, action);
    let opened = backend.node().open_container(to_send).await?;
    Ok(Conversation { inputs, outputs: opened.into_inner() })
}

fn has_not_begun(status: &Status) -> bool {
    matches!(status.code(), Code::FailedPrecondition | Code::Unavailable | Code::NotFound)
}

fn begin(task: &str, action: Action) -> (mpsc::Sender<ContainerInput>, ReceiverStream<ContainerInput>) {
    let (inputs, to_send) = mpsc::channel(INPUTS_MAX);
    let request = ContainerRequest { task: task.to_owned(), action: Some(action) };
    // The channel was just made and holds several messages.
    let _ = inputs.try_send(ContainerInput { kind: Some(container_input::Kind::Request(request)) });
    (inputs, ReceiverStream::new(to_send))
}

/// The first thing that comes back; `None` if there is nothing to be said.
pub async fn first(conversation: &mut Conversation) -> Result<Option<Kind>, ApiError> {
    match conversation.outputs.message().await?.and_then(|output| output.kind) {
        Some(Kind::Refused(refused)) => Err(ApiError::conflict(refused.reason)),
        kind => Ok(kind),
    }
}

/// Converts the error of a lifecycle RPC, where a failed precondition is a conflict with the container's state.
pub fn conflict(status: Status) -> ApiError {
    match status.code() {
        Code::FailedPrecondition => ApiError::conflict(status.message()),
        _ => status.into(),
    }
}

/// Returns Docker's error for a container that has no process.
pub fn not_running(known: &KnownContainer) -> ApiError {
    let id = known.id();
    ApiError::conflict(match known.state() {
        ContainerState::Restarting => {
            format!("Container {id} is restarting, wait until the container is running")
        }
        _ => format!("Container {id} is not running"),
    })
}

/// Waits until the container of a service's task has exited, on any node, and returns its exit code.
pub async fn task_exit(backend: &Backend, found: &ResolvedContainer) -> Result<i32, ApiError> {
    let id = found.known.id();
    // A log that is followed ends with its container; none of it is wanted.
    let nothing = LogOptions { follow: true, tail: Some(0), ..LogOptions::default() };
    let mut log = open(backend, found, Action::Logs(nothing)).await?;
    while log.outputs.message().await?.is_some() {}
    let mut backoff = Backoff::new(POLL_DELAY_MIN, POLL_DELAY_MAX);
    let (mut delay, mut ran_at) = (backoff.next_delay(), Instant::now());
    loop {
        let known = find_container(backend, id).await?.known;
        if let Some(code) = known.task().status.and_then(|status| status.exit_code) {
            return Ok(code);
        }
        if known.is_running() {
            // Its log is not stored, so the stream ended early and the exit may be far off.
            (delay, ran_at) = (backoff.next_delay(), Instant::now());
        } else if ran_at.elapsed() >= EXIT_CODE_TIMEOUT {
            return Err(ApiError::internal(format!("the exit code of container {id} is unknown")));
        }
        sleep(delay).await;
    }
}
