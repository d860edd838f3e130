//! The way to a container, wherever it is: through the managers, or where they need not or can't be asked to this node's own.

use crate::{ApiError, Backend, ClusterMembership, Door, absent};
use docker_core::container::{
    names::{find, has_container, is_own, is_prefix, runs},
    parts::KnownContainer,
};
use proto::wire::{
    ContainerInput, ContainerOutput, ContainerRequest, GetTaskRequest, ListContainersRequest,
    ListContainersResponse, ListNetworksRequest, LocalContainer, LogOptions, Task, WaitContainerRequest,
    container_input, container_output::Kind, container_request::Action, containers_client::ContainersClient,
};
use std::time::{Duration, Instant};
use tokio::{sync::mpsc, time::sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// Messages that may wait to be sent; then the client waits.
const INPUTS_MAX: usize = 4;
/// How often it is looked whether the end of a container has been written down.
const LOOK: Duration = Duration::from_millis(50);
/// The longest time between two looks at a container that runs on.
const LOOK_MAX: Duration = Duration::from_secs(1);
/// How long that may take.
const WRITTEN_DOWN: Duration = Duration::from_secs(10);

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

/// The containers of this node, and tasks of it that have none.
pub async fn own(backend: &Backend) -> Result<Vec<KnownContainer>, ApiError> {
    let own = backend.node().list_containers(ListContainersRequest {}).await?.into_inner();
    let ListContainersResponse { containers, network_names } = own;
    let known = |container| KnownContainer { container, network_names: network_names.clone() };
    Ok(containers.into_iter().map(known).collect())
}

/// Finds a container by its id, the beginning of it, or its name.
pub async fn find_container(backend: &Backend, name: &str) -> Result<ResolvedContainer, ApiError> {
    let mut own = own(backend).await?;
    let tasks: Vec<Task> = own.iter().map(KnownContainer::task).collect();
    if let Some(task) = find(&tasks, name).filter(|task| has_container(task) || is_own(task)) {
        own.retain(|known| known.task().id == task.id);
        return own
            .pop()
            .map(|known| ResolvedContainer { known, is_here: true })
            .ok_or_else(|| absent::container(name));
    }
    let wanted = name.strip_prefix('/').unwrap_or(name);
    if (backend.place)() != ClusterMembership::Manager || !(is_prefix(wanted) || wanted.contains('.')) {
        return Err(absent::container(name));
    }
    let mut control = backend.control()?;
    let task = match control.get_task(GetTaskRequest { task: wanted.to_owned() }).await {
        Ok(task) => task.into_inner(),
        Err(status) if status.code() == Code::NotFound => return Err(absent::container(name)),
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

/// Begins to do something with a container. Where the managers can be asked they write down who does something to one of a
/// service, and say whether a privileged program is allowed.
pub async fn open(
    backend: &Backend,
    found: &ResolvedContainer,
    action: Action,
) -> Result<Conversation, ApiError> {
    let task = found.known.task();
    let is_privileged = matches!(&action, Action::Exec(exec) if exec.privileged);
    let is_theirs = is_privileged || (action.deed().is_some() && !is_own(&task));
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

/// Waits until a container that was run on this node by itself is gone, and others can have its name and its ports.
pub async fn gone(backend: &Backend, found: &ResolvedContainer) {
    let request = WaitContainerRequest { container: found.known.task().id, next_end: true, removed: true };
    // One that can't be asked for any more is gone.
    let _ = backend.node().wait_container(request).await;
}

/// Waits until a container has ended, and says its exit code. One that was not started yet is waited for if `is_start_awaited`;
/// else its code is 0.
pub async fn ended(
    backend: &Backend,
    found: &ResolvedContainer,
    is_start_awaited: bool,
) -> Result<i32, ApiError> {
    let id = found.known.task().id;
    if is_own(&found.known.task()) {
        let request = WaitContainerRequest { container: id, next_end: is_start_awaited, removed: false };
        return Ok(backend.node().wait_container(request).await?.into_inner().code);
    }
    // A log that is followed ends with its container; none of it is wanted.
    let nothing = LogOptions { follow: true, tail: Some(0), ..LogOptions::default() };
    let mut log = open(backend, found, Action::Logs(nothing)).await?;
    while log.outputs.message().await?.is_some() {}
    let (mut pause, mut ran_at) = (LOOK, Instant::now());
    loop {
        let task = find_container(backend, &id).await?.known.task();
        if let Some(code) = task.status.as_ref().and_then(|status| status.exit_code) {
            return Ok(code);
        }
        if runs(&task) {
            // It may run for long yet: its log is not kept.
            (pause, ran_at) = ((pause * 2).min(LOOK_MAX), Instant::now());
        } else if ran_at.elapsed() >= WRITTEN_DOWN {
            return Err(ApiError::internal(format!("the exit code of container {id} is unknown")));
        }
        sleep(pause).await;
    }
}
