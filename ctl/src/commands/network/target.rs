//! What a network is connected with: a service, or one task.

use crate::{client::Client, commands::resolve_target::explain_missing, error::CliError};
use docker_core::container::names;
use proto::wire::{
    GetNetworkRequest, GetServiceRequest, GetTaskRequest, ListContainersRequest, Network, Service, Task,
};
use tonic::{Code, Status};

/// What a person named.
pub enum Target {
    /// A service with all its tasks.
    Service(Box<Service>),
    /// One task.
    Task(Box<Task>),
}

/// Finds the cluster network for a `target` that is not a standalone container.
pub async fn network(client: &Client, name: &str, target: &str) -> Result<Network, CliError> {
    match client.control().get_network(GetNetworkRequest { network: name.to_owned() }).await {
        Ok(network) => Ok(network.into_inner()),
        Err(status) => Err(explain_missing(client, target, CliError::cluster(status)).await),
    }
}

/// The id of the container that people run on this node under a name or id, if there is one.
pub async fn own_container(client: &Client, name: &str) -> Option<String> {
    // A daemon that does not tell has none for whoever asks.
    let listed = client.node().list_containers(ListContainersRequest::default()).await.ok()?.into_inner();
    let tasks: Vec<Task> = listed.containers.into_iter().filter_map(|container| container.task).collect();
    names::find(&tasks, name).filter(|task| names::is_own(task)).map(|task| task.id.clone())
}

/// Finds a service by its name or id, else a task by its id or as SERVICE.SLOT.
pub async fn find(client: &Client, name: &str) -> Result<Target, CliError> {
    let mut control = client.control();
    match control.get_service(GetServiceRequest { service: name.to_owned() }).await {
        Ok(service) => return Ok(Target::Service(Box::new(service.into_inner()))),
        Err(status) if status.code() == Code::NotFound => {}
        Err(status) => return Err(CliError::cluster(status)),
    }
    match control.get_task(GetTaskRequest { task: name.to_owned() }).await {
        Ok(task) => Ok(Target::Task(Box::new(task.into_inner()))),
        Err(status) if status.code() == Code::NotFound => {
            let message = format!(
                "service or task `{name}` not found: specify a service name, a task ID or SERVICE.SLOT, or a container \
                 name on the node that runs it"
            );
            Err(CliError::cluster(Status::not_found(message)))
        }
        Err(status) => Err(CliError::cluster(status)),
    }
}
