//! Containers that clients run on this node, beside those of services.

use crate::{ApiError, ApiResponse, Backend, Call, absent, conversation::find_container};
use docker_core::{
    container::{
        create::{self, NewContainer},
        names::{is_own, runs},
        ports,
    },
    names,
};
use http::StatusCode;
use proto::wire::{
    ContainerRefusal, CreateContainerRequest, InspectImageRequest, RemoveContainerRequest,
    StartContainerRequest, container_output::Kind,
};
use serde::Serialize;
use tonic::Code;

/// The codes of a shell for a program that is missing, and for one that can't be run.
const MISSING: i32 = 127;
const NOT_RUN: i32 = 126;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    id: String,
    warnings: [String; 0],
}

/// Makes a container, with a name that is made up if there is none. Clients download an image that is missing.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let mut new = create::read(call.json().await?)?;
    let container = new.spec.task.as_ref().and_then(|task| task.container.as_ref());
    let image = container.map(|container| container.image.clone()).unwrap_or_default();
    let found = match backend.node().inspect_image(InspectImageRequest { image: image.clone() }).await {
        Err(status) if status.code() == Code::NotFound => return Err(absent::image(&image)),
        answer => answer?.into_inner(),
    };
    if new.publishes_all {
        ports::publish_all(&found, &mut new.spec.ports);
    }
    new.spec.name = match call.query.get("name") {
        Some(name) if !name.is_empty() => name.trim_start_matches('/').to_owned(),
        _ => names::random().map_err(|error| ApiError::internal(error.to_string()))?,
    };
    let exists = format!("Conflict. The container name \"/{}\" is already in use", new.spec.name);
    let NewContainer { spec, remove_when_ended, stdin, .. } = new;
    let request = CreateContainerRequest { spec: Some(spec), remove_when_ended, stdin: stdin.into() };
    let made = backend.node().create_container(request).await;
    let id = made.map_err(|status| ApiError::creating(exists, status))?.into_inner().id;
    Ok(ApiResponse::json(StatusCode::CREATED, &Created { id, warnings: [] }))
}

/// Starts a container that was made.
pub async fn start(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let task = find_container(backend, &call.name).await?.known.task();
    if runs(&task) {
        return Ok(ApiResponse::empty(StatusCode::NOT_MODIFIED));
    }
    if !is_own(&task) {
        // Docker's description has no status of its own for a container that can't be started.
        return Err(ApiError::new(StatusCode::NOT_FOUND, of_service(&call.name)));
    }
    let request = StartContainerRequest { container: task.id };
    let mut told = backend.node().start_container(request).await?.into_inner();
    match told.message().await?.and_then(|output| output.kind) {
        Some(Kind::Refused(refused)) => Err(not_started(refused)),
        _ => Ok(ApiResponse::empty(StatusCode::NO_CONTENT)),
    }
}

/// Removes a container.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = RemoveContainerRequest {
        container: own(backend, &call.name).await?,
        force: call.query.flag("force"),
        volumes: call.query.flag("v"),
    };
    match backend.node().remove_container(request).await {
        Err(status) if status.code() == Code::FailedPrecondition => Err(ApiError::conflict(status.message())),
        answer => answer.map(|_| ApiResponse::empty(StatusCode::NO_CONTENT)).map_err(ApiError::from),
    }
}

/// The id of the container that is meant. Those of services are their services' matter.
async fn own(backend: &Backend, name: &str) -> Result<String, ApiError> {
    let task = find_container(backend, name).await?.known.task();
    match is_own(&task) {
        true => Ok(task.id),
        false => Err(ApiError::conflict(of_service(name))),
    }
}

fn of_service(name: &str) -> String {
    format!(
        "container {name} is managed by a service, which would replace it: use `docker service scale` or `docker service rm`"
    )
}

/// In the words by which clients tell what to exit with.
fn not_started(ContainerRefusal { reason, code }: ContainerRefusal) -> ApiError {
    match code {
        MISSING => ApiError::bad_request(format!("{reason}: executable file not found in $PATH")),
        NOT_RUN => ApiError::bad_request(format!("{reason}: permission denied")),
        _ => ApiError::internal(reason),
    }
}
