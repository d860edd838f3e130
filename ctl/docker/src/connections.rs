//! Connects standalone containers and single service tasks to networks, and disconnects them.

use crate::{ApiError, ApiResponse, Backend, Call, absent, conversation::own, networks::locals};
use docker_core::{
    container::names::resolve,
    field_names,
    network::{connection::ConnectionBody, local},
};
use http::StatusCode;
use proto::{
    error_detail,
    wire::{DisconnectContainerRequest, DisconnectTaskRequest, GetTaskRequest, Task, TaskState},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Code;

/// How long a task's node may take; it goes on by itself afterwards.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Between two looks at it.
const PAUSE: Duration = Duration::from_millis(100);

/// Connects a container, and waits until a running one has its interface.
pub async fn connect(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let body: ConnectionBody = call.json().await?;
    let Some(container) = standalone(backend, &body.container, &call.name).await? else {
        let request = body.connect_task(call.name.clone())?;
        let task = backend.control()?.connect_task(request).await?.into_inner();
        return carried_out(backend, task).await;
    };
    let request = body.connect_container(container, call.name.clone())?;
    backend.node().connect_container(request).await.map_err(|status| match status.code() {
        Code::AlreadyExists => ApiError::new(StatusCode::FORBIDDEN, status.message()),
        _ => ApiError::from(error_detail::renamed(status, field_names::of_endpoint)),
    })?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// Disconnects a container, and waits until a running one has lost its interface.
pub async fn disconnect(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let body: ConnectionBody = call.json().await?;
    let network = call.name.clone();
    let Some(container) = standalone(backend, &body.container, &network).await? else {
        let request = DisconnectTaskRequest { network, task: body.container, force: body.force };
        let task = backend.control()?.disconnect_task(request).await?.into_inner();
        return carried_out(backend, task).await;
    };
    let request = DisconnectContainerRequest { container, network };
    backend.node().disconnect_container(request).await.map_err(|status| match status.code() {
        // Docker's status for a container that is not connected.
        Code::FailedPrecondition => ApiError::internal(status.message()),
        _ => ApiError::from(status),
    })?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// Returns the ID of a standalone container, or `None` if the managers must handle the request as one for a service's task.
async fn standalone(backend: &Backend, name: &str, network: &str) -> Result<Option<String>, ApiError> {
    let containers = own(backend).await?;
    let found = resolve(&containers, name).ok();
    if let Some(container) = found.filter(|container| container.is_standalone()) {
        return Ok(Some(container.id().to_owned()));
    }
    let is_local = local::find_exact(&locals(backend).await?, network).is_some();
    match found {
        Some(_) if is_local => Err(ApiError::new(
            StatusCode::FORBIDDEN,
            format!(
                "network {network} is local to this node, and {name} is a service's task: use an attachable \
                 cluster network"
            ),
        )),
        None if is_local || backend.control().is_err() => Err(absent::container(name)),
        _ => Ok(None),
    }
}

async fn carried_out(backend: &Backend, mut task: Task) -> Result<ApiResponse, ApiError> {
    let wanted = task.connections.iter().map(|connection| connection.version).max().unwrap_or(0);
    let give_up = Instant::now() + WAIT_MAX;
    loop {
        let status = task.status.unwrap_or_default();
        if status.state() != TaskState::Running || status.connections_version >= wanted {
            return Ok(ApiResponse::empty(StatusCode::OK));
        }
        if Instant::now() > give_up {
            let message = format!(
                "the node of task {} has not applied the change yet and is still retrying: {}",
                task.id, status.message
            );
            return Err(ApiError::new(StatusCode::GATEWAY_TIMEOUT, message));
        }
        sleep(PAUSE).await;
        match backend.control()?.get_task(GetTaskRequest { task: task.id }).await {
            Ok(found) => task = found.into_inner(),
            // It ended, and was forgotten.
            Err(status) if status.code() == Code::NotFound => return Ok(ApiResponse::empty(StatusCode::OK)),
            Err(status) => return Err(status.into()),
        }
    }
}
