//! Local access to the containers on this node, which works even while no manager is reachable.

use crate::node::Node;
use docker_api::RemoteClient;
use futures::{Stream, StreamExt};
use proto::{
    error_chain::full_chain,
    wire::{
        ContainerInput, ContainerOutput, ListContainersResponse, container_input::Kind,
        container_request::Action,
    },
};
use std::{future::ready, pin::Pin};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use tracing::info;
use worker::Containers;

/// What comes from a container.
pub type Outputs = Pin<Box<dyn Stream<Item = Result<ContainerOutput, Status>> + Send>>;

/// Lists the node's containers that `reference` may refer to, or all if it is empty.
pub async fn list(node: &Node, reference: &str) -> Result<ListContainersResponse, Status> {
    let Some(containers) = of(node).await? else { return Ok(ListContainersResponse::default()) };
    containers.list(reference).await.map_err(|error| Status::internal(full_chain(&error)))
}

/// Removes the layers of ended service tasks, and returns the bytes freed.
pub async fn prune_layers(node: &Node) -> Result<u64, Status> {
    let Some(containers) = of(node).await? else { return Ok(0) };
    containers.prune_layers().await.map_err(|error| Status::internal(full_chain(&error)))
}

/// Begins to do something with a container. No manager hears of it, so it is the node that writes down who did it.
pub async fn open(
    node: &Node,
    guest: Option<RemoteClient>,
    inputs: Streaming<ContainerInput>,
) -> Result<Outputs, Status> {
    let containers =
        of(node).await?.ok_or_else(|| Status::not_found("no such container: this node has none"))?;
    // A caller that is gone says no more.
    let inputs = inputs.take_while(|input| ready(input.is_ok())).filter_map(|input| ready(input.ok()));
    Ok(told(containers.open(inputs.inspect(move |input| log_deed(guest.as_ref(), input)))))
}

/// Starts the export or import of a volume. Outside a cluster, this starts the agent if needed.
pub async fn transfer_volume(
    node: &Node,
    guest: Option<RemoteClient>,
    inputs: Streaming<ContainerInput>,
) -> Result<Outputs, Status> {
    node.engine().await?;
    open(node, guest, inputs).await
}

fn log_deed(guest: Option<&RemoteClient>, input: &ContainerInput) {
    let Some(Kind::Request(request)) = &input.kind else { return };
    let Some(did) = request.action.as_ref().and_then(Action::deed) else { return };
    let from = guest.map_or_else(|| "this node".to_owned(), |guest| guest.addr.to_string());
    let certificate = guest.and_then(|guest| guest.certificate.as_deref());
    info!(container = request.task, did, from, certificate, "container action requested");
}

/// What a caller hears of a container.
pub fn told(outputs: mpsc::Receiver<ContainerOutput>) -> Outputs {
    Box::pin(ReceiverStream::new(outputs).map(Ok))
}

async fn of(node: &Node) -> Result<Option<Containers>, Status> {
    Ok(node.existing_engine().await?.map(|agent| agent.containers().clone()))
}
