//! Commands for the containers of this node. They need no cluster.

pub mod create;
pub mod files;
pub mod lifecycle;
pub mod port;
pub mod prune;
pub mod ps;
pub mod start;

use crate::{client::Client, error::CliError};
use docker_core::container::{names, parts::KnownContainer};
use proto::wire::{ContainerSize, ListContainersRequest, MeasureContainersRequest, Task};
use std::collections::HashMap;
use tonic::Status;

/// Lists the standalone containers and the service tasks of this node.
pub(super) async fn all(client: &Client) -> Result<Vec<KnownContainer>, CliError> {
    let listed =
        client.node().list_containers(ListContainersRequest::default()).await.map_err(CliError::node)?;
    Ok(KnownContainer::all(listed.into_inner()))
}

/// Finds a container by its name, its ID, a unique ID prefix, or as `SERVICE.SLOT`.
pub(super) fn find<'a>(containers: &'a [KnownContainer], name: &str) -> Result<&'a KnownContainer, CliError> {
    let tasks: Vec<Task> = containers.iter().map(KnownContainer::task).collect();
    let found =
        names::find(&tasks, name).and_then(|task| containers.iter().find(|known| known.id() == task.id));
    found.ok_or_else(|| not_found(name))
}

/// Returns the error for a container that this node does not have.
pub(super) fn not_found(name: &str) -> CliError {
    CliError::node(Status::not_found(format!("no such container on this node: {name}")))
}

/// Measures the filesystems of containers, and returns the sizes by ID.
pub(super) async fn sizes(
    client: &Client,
    containers: &[KnownContainer],
) -> Result<HashMap<String, ContainerSize>, CliError> {
    // An empty request would measure all containers.
    if containers.is_empty() {
        return Ok(HashMap::new());
    }
    let ids = containers.iter().map(|known| known.id().to_owned()).collect();
    let measured = client.engine().measure_containers(MeasureContainersRequest { ids }).await;
    Ok(measured.map_err(CliError::node)?.into_inner().sizes)
}
