//! Bidirectional streams to containers, on whichever node they run.

use super::{exec::ExecFailed, resolve_target};
use crate::{client::Client, error::CliError};
use docker_core::container::names;
use proto::wire::{
    ContainerInput, ContainerOutput, ContainerRequest, ListContainersRequest, Task, container_input,
    container_output::Kind, container_request::Action,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Status, Streaming};

/// Messages that may wait to be sent; then no more is read of what they are made of.
const INPUTS_MAX: usize = 4;

/// Both directions of a conversation with a container.
pub struct ContainerStream {
    /// What is said. Dropping it says no more.
    pub inputs: mpsc::Sender<ContainerInput>,
    /// What comes back.
    pub outputs: Streaming<ContainerOutput>,
    /// How others with the same container are begun.
    pub way: ContainerRoute,
}

/// How a container is reached.
#[derive(Debug, Clone)]
pub enum ContainerRoute {
    /// By way of the managers.
    Cluster(Client),
    /// On this node, without them.
    Here(Client),
}

impl ContainerRoute {
    /// Does something to a container that is over at once.
    pub async fn act(&self, task: &str, action: Action) -> Result<(), CliError> {
        let mut conversation = match self {
            ContainerRoute::Cluster(client) => open(client, task, action).await?,
            ContainerRoute::Here(client) => open_here(client, task, action).await?,
        };
        conversation.next().await.map(drop)
    }
}

/// Begins one, by way of the managers. Where they can't be asked the containers of this node can still be reached.
pub async fn open(client: &Client, target: &str, action: Action) -> Result<ContainerStream, CliError> {
    if let Some(task) = resolve_target::called_so_here(client, target).await {
        return open_here(client, &task.id, action).await;
    }
    let (inputs, request) = begin(target, action.clone());
    let refused: Status = match client.containers().open(request).await {
        Ok(answer) => {
            let way = ContainerRoute::Cluster(client.clone());
            return Ok(ContainerStream { inputs, outputs: answer.into_inner(), way });
        }
        Err(status) => status,
    };
    // The managers know nothing of a container that was run on this node by itself.
    if matches!(refused.code(), Code::FailedPrecondition | Code::Unavailable | Code::NotFound)
        && let Ok(own) = client.node().list_containers(ListContainersRequest::default()).await
        && let own = own.into_inner().containers.into_iter().filter_map(|own| own.task).collect::<Vec<_>>()
        && let Some(task) = names::find_or_first(&own, target)
    {
        return open_here(client, &task.id, action).await;
    }
    Err(resolve_target::explain_missing(client, target, CliError::cluster(refused)).await)
}

/// Opens a stream to the container of a task. A standalone container is reached without the managers.
pub async fn open_task(client: &Client, task: &Task, action: Action) -> Result<ContainerStream, CliError> {
    if names::is_own(task) {
        open_here(client, &task.id, action).await
    } else {
        open(client, &task.id, action).await
    }
}

/// Begins one with a container of this node, which is named by its id.
pub async fn open_here(client: &Client, task: &str, action: Action) -> Result<ContainerStream, CliError> {
    let (inputs, request) = begin(task, action);
    let outputs = client.node().open_container(request).await.map_err(CliError::node)?.into_inner();
    Ok(ContainerStream { inputs, outputs, way: ContainerRoute::Here(client.clone()) })
}

/// Creates a request stream with its first message, and returns the sender of the following ones.
pub fn begin(
    task: &str,
    action: Action,
) -> (mpsc::Sender<ContainerInput>, Request<ReceiverStream<ContainerInput>>) {
    let (inputs, to_send) = mpsc::channel(INPUTS_MAX);
    let request = ContainerRequest { task: task.to_owned(), action: Some(action) };
    // The channel was just made and holds several messages.
    let _ = inputs.try_send(ContainerInput { kind: Some(container_input::Kind::Request(request)) });
    (inputs, Request::new(ReceiverStream::new(to_send)))
}

/// Says something.
pub async fn say(inputs: &mpsc::Sender<ContainerInput>, kind: container_input::Kind) {
    // Fails only if the conversation is over, which the other side's stream tells as well.
    let _ = inputs.send(ContainerInput { kind: Some(kind) }).await;
}

impl ContainerStream {
    /// What comes next; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Kind>, CliError> {
        heard(&mut self.outputs).await
    }
}

/// What comes next of a conversation; `None` at the end.
pub async fn heard(outputs: &mut Streaming<ContainerOutput>) -> Result<Option<Kind>, CliError> {
    match outputs.message().await.map_err(CliError::cluster)?.and_then(|output| output.kind) {
        Some(Kind::Refused(refused)) => Err(ExecFailed::Refused { reason: refused.reason, code: 1 }.into()),
        kind => Ok(kind),
    }
}
