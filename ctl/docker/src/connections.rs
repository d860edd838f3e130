//! Connecting the containers of single tasks to networks, and disconnecting them.

use crate::{ApiError, ApiResponse, Backend, Call, conversation::own};
use docker_core::{
    container::{
        names::{find, is_own},
        parts::KnownContainer,
    },
    network::connection::ConnectionBody,
};
use http::StatusCode;
use proto::wire::{
    ConnectContainerRequest, DisconnectContainerRequest, GetTaskRequest, NetworkAttachment, Task, TaskState,
};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Code;

/// How long a task's node may take; it goes on by itself afterwards.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Between two looks at it.
const PAUSE: Duration = Duration::from_millis(100);

/// Connects a task, and waits until its container has the network.
pub async fn connect(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let request = call.json::<ConnectionBody>().await?.connect(call.name.clone())?;
    if let Some(container) = own_container(backend, &request.task).await? {
        let network = Some(NetworkAttachment { network: request.network, aliases: request.aliases });
        backend.node().connect_container(ConnectContainerRequest { container, network }).await?;
        return Ok(ApiResponse::empty(StatusCode::OK));
    }
    let task = backend.control()?.connect_task(request).await?.into_inner();
    carried_out(backend, task).await
}

/// Disconnects a task, and waits until its container has the network no more.
pub async fn disconnect(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let request = call.json::<ConnectionBody>().await?.disconnect(call.name.clone());
    if let Some(container) = own_container(backend, &request.task).await? {
        let request = DisconnectContainerRequest { container, network: request.network };
        backend.node().disconnect_container(request).await?;
        return Ok(ApiResponse::empty(StatusCode::OK));
    }
    let task = backend.control()?.disconnect_task(request).await?.into_inner();
    carried_out(backend, task).await
}

/// The id of a container that is this node's own, and of no service.
async fn own_container(backend: &Backend, name: &str) -> Result<Option<String>, ApiError> {
    let tasks: Vec<Task> = own(backend).await?.iter().map(KnownContainer::task).collect();
    Ok(find(&tasks, name).filter(|task| is_own(task)).map(|task| task.id.clone()))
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
