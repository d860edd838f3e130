//! Tasks.

use crate::{ApiError, ApiResponse, Backend, Call};
use docker_core::{matching, node::hostname, task::InspectedTask};
use proto::wire::{GetTaskRequest, ListNodesRequest, ListTasksRequest};
use std::collections::BTreeMap;

const FILTERS: &[&str] =
    &["_up-to-date", "desired-state", "id", "label", "name", "node", "runtime", "service"];

/// The tasks that match. Services and nodes among the filters are ids or names, and have to be there.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let request = ListTasksRequest {
        services: filters.values("service").to_vec(),
        nodes: filters.values("node").to_vec(),
        up_to_date: filters.values("_up-to-date").iter().any(|word| matches!(word.as_str(), "true" | "1")),
        ..Default::default()
    };
    let (mut for_tasks, mut for_nodes) = (backend.control()?, backend.control()?);
    let (tasks, nodes) =
        tokio::try_join!(for_tasks.list_tasks(request), for_nodes.list_nodes(ListNodesRequest {}))?;
    let (mut tasks, nodes) = (tasks.into_inner().tasks, nodes.into_inner().nodes);
    let hostnames: BTreeMap<&str, &str> =
        nodes.iter().map(|node| (node.id.as_str(), hostname(node))).collect();
    tasks.retain(|task| matching::task(task, &hostnames, &filters));
    Ok(ApiResponse::ok(&tasks.into_iter().map(InspectedTask::from).collect::<Vec<_>>()))
}

/// One task.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let task = backend.control()?.get_task(GetTaskRequest { task: call.name.clone() }).await;
    let task = task.map_err(|status| ApiError::about("task", &call.name, status))?;
    Ok(ApiResponse::ok(&InspectedTask::from(task.into_inner())))
}
