//! Resolves a service, slot or task name to the tasks that it refers to.

use super::{container, exec::ExecFailed};
use crate::{client::Client, error::CliError};
use docker_core::{
    container::names::{find, find_or_first, has_container, is_own, runs},
    task::service_name,
};
use proto::{
    model::TaskId,
    wire::{GetServiceRequest, GetTaskRequest, InfoRequest, ListContainersRequest, ListTasksRequest, Task},
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Code, Status};

/// How long the managers get to report a service with the name of a standalone container. Without a quorum they
/// respond late, and the container must stay reachable.
const NAME_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// What a name stands for.
pub enum ResolvedTarget {
    /// A service, which has these tasks.
    Service(Vec<Task>),
    /// One task.
    Task(Box<Task>),
}

impl ResolvedTarget {
    /// The tasks whose containers run.
    pub fn running(self) -> Vec<Task> {
        let tasks = match self {
            ResolvedTarget::Service(tasks) => tasks,
            ResolvedTarget::Task(task) => vec![*task],
        };
        tasks.into_iter().filter(runs).collect()
    }
}

/// Asks the managers what a name stands for. Where they can't be asked, the containers of this node are known.
pub async fn by(client: &Client, name: &str) -> Result<ResolvedTarget, CliError> {
    if let Some(task) = called_so_here(client, name).await {
        return Ok(ResolvedTarget::Task(Box::new(task)));
    }
    let of_service = ListTasksRequest { services: vec![name.to_owned()], ..Default::default() };
    let refused = match client.control().list_tasks(of_service).await {
        Ok(found) => return Ok(ResolvedTarget::Service(found.into_inner().tasks)),
        Err(status) if status.code() == Code::NotFound => {
            let unknown = match client.control().get_task(GetTaskRequest { task: name.to_owned() }).await {
                Ok(task) => return Ok(ResolvedTarget::Task(Box::new(task.into_inner()))),
                Err(status) if status.code() == Code::NotFound => {
                    CliError::cluster(Status::not_found(format!(
                        "service, slot or task `{name}` not found: see 'shoal service ls' and 'shoal service ps'"
                    )))
                }
                Err(status) => return Err(CliError::cluster(status)),
            };
            return run_here(client, name).await.ok_or(unknown);
        }
        Err(status) => CliError::cluster(status),
    };
    if !refused.may_be_about_this_node() {
        return Err(refused);
    }
    let own = own(client).await?;
    let of_service: Vec<Task> =
        own.iter().filter(|task| !is_own(task) && service_name(task) == name).cloned().collect();
    match find(&own, name) {
        _ if !of_service.is_empty() => Ok(ResolvedTarget::Service(of_service)),
        Some(task) => Ok(ResolvedTarget::Task(Box::new(task.clone()))),
        None => Err(explain_missing(client, name, refused).await),
    }
}

/// Replaces the error of a cluster RPC on a node outside a cluster, where the name can only be a container's.
pub async fn explain_missing(client: &Client, name: &str, error: CliError) -> CliError {
    let is_outside = error.may_be_about_this_node()
        && client
            .node()
            .info(InfoRequest::default())
            .await
            .is_ok_and(|info| info.get_ref().state == "inactive");
    if is_outside { container::not_found(name) } else { error }
}

/// The container that was run on this node by itself and has exactly this name, if no service has it. The managers know nothing
/// of it, and would take the name for the beginning of another one's id.
pub async fn called_so_here(client: &Client, name: &str) -> Option<Task> {
    // Managers cannot mistake these for an ID prefix, so they are asked first.
    if name.contains('.') || name.parse::<TaskId>().is_ok() {
        return None;
    }
    // From another machine no node can be asked.
    let own = own(client).await.ok()?;
    let named = own.into_iter().find(|task| is_own(task) && service_name(task) == name)?;
    let request = GetServiceRequest { service: name.to_owned() };
    let service =
        timeout(NAME_CHECK_TIMEOUT, client.control().get_service(request)).await.ok().and_then(Result::ok);
    let is_service =
        service.is_some_and(|found| found.into_inner().spec.is_some_and(|spec| spec.name == name));
    (!is_service).then_some(named)
}

/// A container that was run on this node by itself: the managers know nothing of it.
async fn run_here(client: &Client, name: &str) -> Option<ResolvedTarget> {
    // From another machine no node can be asked.
    let own = own(client).await.ok()?;
    find_or_first(&own, name).map(|task| ResolvedTarget::Task(Box::new(task.clone())))
}

/// Returns the running tasks of the cluster and this node's standalone containers, or only this node's containers if the
/// managers cannot be reached. Their specs may have only a name.
pub async fn all_running(client: &Client) -> Result<Vec<Task>, CliError> {
    let running = ListTasksRequest { running: true, brief: true, ..Default::default() };
    let tasks = match client.control().list_tasks(running).await {
        Ok(found) => {
            // A context has no node.
            let standalone = own(client).await.unwrap_or_default().into_iter().filter(is_own);
            found.into_inner().tasks.into_iter().chain(standalone).collect()
        }
        Err(status) => match CliError::cluster(status) {
            refused if refused.may_be_about_this_node() => own(client).await?,
            refused => return Err(refused),
        },
    };
    Ok(tasks.into_iter().filter(runs).collect())
}

/// The one task whose container is meant: of a service the first one that runs, else the last one that did, as of a job that is done.
pub async fn one(client: &Client, name: &str) -> Result<Task, CliError> {
    let none_runs = || {
        let reason = format!("service {name} has no running task: see 'shoal service ps {name}'");
        ExecFailed::Refused { reason, code: 1 }.into()
    };
    match by(client, name).await? {
        ResolvedTarget::Service(tasks) => {
            let first = tasks.first().and_then(|task| find_or_first(&tasks, service_name(task)));
            let last = || tasks.iter().filter(|task| has_container(task)).max_by_key(|task| task.created_at);
            first.or_else(last).cloned().ok_or_else(none_runs)
        }
        ResolvedTarget::Task(task) if is_own(&task) || has_container(&task) => Ok(*task),
        ResolvedTarget::Task(_) => {
            let reason = format!("task {name} has no container yet: see 'shoal service ps'");
            Err(ExecFailed::Refused { reason, code: 1 }.into())
        }
    }
}

async fn own(client: &Client) -> Result<Vec<Task>, CliError> {
    let own =
        client.node().list_containers(ListContainersRequest::default()).await.map_err(CliError::node)?;
    Ok(own.into_inner().containers.into_iter().filter_map(|own| own.task).collect())
}
