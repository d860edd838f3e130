//! The endpoints that create, start, change and remove containers on this node.

use crate::{
    ApiError, ApiResponse, Backend, Call, absent,
    containers::{grace_ms, signal},
    conversation::{conflict, find_container, measure, not_running, own},
    system::now_ms,
};
use docker_core::{
    container::{
        create::{self, CreateBody},
        host::HostConfig,
        parts::KnownContainer,
        prune, start_failure, update,
    },
    field_names,
};
use http::StatusCode;
use proto::{
    convert::check_image_reference,
    error_detail::{self, renamed},
    image_reference::{DEFAULT_TAG, Parts},
    wire::{
        ContainerRefusal, ContainerState, InspectImageRequest, PauseContainerRequest, RemoveContainerRequest,
        RenameContainerRequest, RestartContainerRequest, StartContainerRequest, UnpauseContainerRequest,
        UpdateContainerRequest, container_output::Kind,
    },
};
use serde::Serialize;
use tonic::{Code, Status};

/// A shell's exit codes for an executable that is missing, and for one that cannot run.
const MISSING: i32 = 127;
const NOT_RUN: i32 = 126;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    id: String,
    warnings: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Updated {
    warnings: Option<Vec<String>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pruned {
    containers_deleted: Option<Vec<String>>,
    space_reclaimed: u64,
}

/// Creates a container. If its image is missing, clients pull it and retry.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let body: CreateBody = call.json().await?;
    reject_windows(&body.host_config)?;
    let (name, image) = (call.query.get("name").unwrap_or_default(), body.image.clone());
    let (request, mut warnings) = create::read(name, body)?;
    check_image(backend, &image, call.query.get("platform")).await?;
    let created = match backend.node().create_container(request).await {
        Ok(created) => created.into_inner(),
        // Clients take a 404 for a missing image, and pull it.
        Err(status) if is_missing_container(&status) => {
            return Err(ApiError::bad_request(status.message()));
        }
        Err(status) => {
            return Err(name_error(backend, name, renamed(status, field_names::of_container)).await);
        }
    };
    warnings.extend(created.warnings);
    Ok(ApiResponse::json(
        StatusCode::CREATED,
        &Created { id: proto::container_id::long(&created.id), warnings },
    ))
}

/// Returns whether a request refers to a container that does not exist, as `VolumesFrom` can.
fn is_missing_container(status: &Status) -> bool {
    let mut objects = error_detail::details(status).into_iter().filter_map(|detail| detail.object);
    status.code() == Code::NotFound && objects.any(|object| object.kind == "container")
}

fn reject_windows(host: &HostConfig) -> Result<(), ApiError> {
    host.windows_error().map_or(Ok(()), |message| Err(ApiError::new(StatusCode::NOT_IMPLEMENTED, message)))
}

/// Checks that the node has the image, so that it does not pull it without the client's credentials.
async fn check_image(backend: &Backend, image: &str, platform: Option<&str>) -> Result<(), ApiError> {
    if image.is_empty() {
        return Err(ApiError::bad_request(
            "Config cannot be empty in order to create a container: set Image",
        ));
    }
    let found = match backend.node().inspect_image(InspectImageRequest { image: image.to_owned() }).await {
        Err(status) if status.code() == Code::NotFound => {
            check_image_reference(image)
                .map_err(|error| ApiError::bad_request(format!("invalid reference format: {error}")))?;
            return Err(match Parts::split(image) {
                Parts { tag: None, digest: None, .. } => absent::image(&format!("{image}:{DEFAULT_TAG}")),
                _ => absent::image(image),
            });
        }
        response => response?.into_inner(),
    };
    match platform {
        Some(wanted) if !create::fits_platform(wanted, &found.os, &found.arch) => Err(ApiError::new(
            StatusCode::NOT_FOUND,
            format!(
                "image with reference {image} was found but does not match the specified platform: wanted {wanted}, actual: {}/{}",
                found.os, found.arch
            ),
        )),
        _ => Ok(()),
    }
}

/// Converts the error of a create or rename. Clients match the message of a name conflict.
async fn name_error(backend: &Backend, name: &str, status: Status) -> ApiError {
    let name = name.trim_start_matches('/');
    if status.code() == Code::AlreadyExists
        && let Ok(all) = own(backend).await
        && let Some(holder) = all.iter().find(|known| known.name() == name)
    {
        return ApiError::conflict(format!(
            "Conflict. The container name \"/{name}\" is already in use by container \"{}\". You have to remove (or rename) that container to be able to reuse that name.",
            holder.long_id()
        ));
    }
    status.into()
}

/// Starts a container that is created or has exited.
pub async fn start(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    let known = &found.known;
    match known.state() {
        ContainerState::Running | ContainerState::Restarting => {
            return Ok(ApiResponse::empty(StatusCode::NOT_MODIFIED));
        }
        ContainerState::Paused => {
            return Err(ApiError::conflict("cannot start a paused container, try unpause instead"));
        }
        ContainerState::Removing => {
            return Err(ApiError::conflict("container is marked for removal and cannot be started"));
        }
        // Docker's specification has no status for a container that can never start again.
        ContainerState::Created | ContainerState::Exited if !known.is_standalone() => {
            return Err(ApiError::new(StatusCode::NOT_FOUND, managed_by_service(&call.name)));
        }
        ContainerState::Created | ContainerState::Exited => {}
    }
    let _sizing = crate::attach::size_terminal(backend, &found).await?;
    let request = StartContainerRequest { container: known.id().to_owned() };
    let mut outputs = backend.node().start_container(request).await.map_err(start_error)?.into_inner();
    match outputs.message().await.map_err(start_error)?.and_then(|output| output.kind) {
        Some(Kind::Refused(refused)) => Err(not_started(&refused)),
        _ => Ok(no_content()),
    }
}

/// Converts a failure to acquire ports or addresses, which is a server error in Docker.
fn start_error(status: Status) -> ApiError {
    match status.code() {
        Code::FailedPrecondition | Code::AlreadyExists => ApiError::internal(status.message()),
        _ => status.into(),
    }
}

/// Converts a failed start.
fn not_started(refused: &ContainerRefusal) -> ApiError {
    let message = start_failure::message(refused);
    match refused.code {
        MISSING | NOT_RUN => ApiError::bad_request(message),
        _ => ApiError::internal(message),
    }
}

/// Stops a container if it runs, and starts it. A service replaces its container instead.
pub async fn restart(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (signal, grace_ms) = (signal(&call)?, grace_ms(&call)?);
    let known = find_here(backend, &call.name).await?;
    if !known.is_standalone() && matches!(known.state(), ContainerState::Created | ContainerState::Exited) {
        return Err(ApiError::conflict(managed_by_service(&call.name)));
    }
    let container = known.id().to_owned();
    let restarted =
        backend.engine().restart_container(RestartContainerRequest { container, grace_ms, signal }).await;
    restarted.map_err(|status| {
        let error = start_error(status);
        ApiError::new(error.status, format!("Cannot restart container {}: {}", call.name, error.message))
    })?;
    Ok(no_content())
}

/// Freezes a container's processes.
pub async fn pause(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let known = find_here(backend, &call.name).await?;
    let container = known.id().to_owned();
    match known.state() {
        ContainerState::Running => {}
        ContainerState::Paused => {
            return Err(ApiError::conflict(format!("Container {container} is already paused")));
        }
        _ => return Err(not_running(&known)),
    }
    backend.engine().pause_container(PauseContainerRequest { container }).await.map_err(conflict)?;
    Ok(no_content())
}

/// Resumes a paused container.
pub async fn unpause(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let known = find_here(backend, &call.name).await?;
    let container = known.id().to_owned();
    if known.state() != ContainerState::Paused {
        // Docker's status for it.
        return Err(ApiError::internal(format!("Container {container} is not paused")));
    }
    backend.engine().unpause_container(UnpauseContainerRequest { container }).await.map_err(conflict)?;
    Ok(no_content())
}

/// Renames a standalone container.
pub async fn rename(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let name = call.query.get("name").unwrap_or_default();
    let name = name.strip_prefix('/').unwrap_or(name);
    if name.is_empty() {
        return Err(ApiError::bad_request("Neither old nor new names may be empty"));
    }
    let known = find_standalone(backend, &call.name).await?;
    if known.name() == name {
        return Err(ApiError::bad_request("Renaming a container with the same name as its current name"));
    }
    let request = RenameContainerRequest { container: known.id().to_owned(), name: name.to_owned() };
    match backend.engine().rename_container(request).await {
        Ok(_) => Ok(no_content()),
        Err(status) if status.code() == Code::AlreadyExists => Err(name_error(backend, name, status).await),
        Err(status) => Err(conflict(status)),
    }
}

/// Changes the resource limits and the restart policy of a standalone container.
pub async fn update(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let sent: HostConfig = call.json().await?;
    reject_windows(&sent)?;
    let known = find_standalone(backend, &call.name).await?;
    let (request, mut warnings) = update::read(known.id().to_owned(), sent)?;
    let is_conflict = update::conflicts(&request, &known);
    let updated = backend.engine().update_container(request).await;
    let updated = updated.map_err(|status| match renamed(status, field_names::of_container_update) {
        status if is_conflict && status.code() == Code::InvalidArgument => {
            ApiError::conflict(status.message())
        }
        status => conflict(status),
    })?;
    warnings.extend(updated.into_inner().warnings);
    Ok(ApiResponse::ok(&Updated { warnings: Some(warnings).filter(|warnings| !warnings.is_empty()) }))
}

/// Removes a container, or with `link` one of its links.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    if call.query.flag("link") {
        return remove_link(backend, &call.name).await;
    }
    let known = find_here(backend, &call.name).await?;
    let (container, force) = (known.id().to_owned(), call.query.flag("force"));
    if known.is_running() && !force {
        // Clients match the wording of Docker 20.10, or that of 25 and later.
        let step = if known.state() == ContainerState::Paused { "Unpause and then stop" } else { "Stop" };
        return Err(ApiError::conflict(format!(
            "You cannot remove a {state} container {container}. {step} the container before attempting removal or force remove (container is {state})",
            state = known.state_name()
        )));
    }
    let request = RemoveContainerRequest { container, force, volumes: call.query.flag("v") };
    match backend.node().remove_container(request).await {
        Ok(_) => Ok(no_content()),
        // It was removed concurrently, for example by AutoRemove.
        Err(status) if status.code() == Code::NotFound => Err(absent::container(&call.name)),
        Err(status) => Err(conflict(status)),
    }
}

/// Removes the link with the name `CONTAINER/ALIAS`.
async fn remove_link(backend: &Backend, name: &str) -> Result<ApiResponse, ApiError> {
    let Some((container, alias)) = name.trim_start_matches('/').split_once('/') else {
        find_container(backend, name).await?;
        return Err(ApiError::conflict("Conflict, cannot remove the default name of the container"));
    };
    let container = find_standalone(backend, container).await?.id().to_owned();
    let request =
        UpdateContainerRequest { container, remove_links: vec![alias.to_owned()], ..Default::default() };
    backend.engine().update_container(request).await.map_err(conflict)?;
    Ok(no_content())
}

/// Removes the stopped standalone containers that match, and without filters the layers of ended service tasks.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(prune::FILTERS)?;
    let stopped = prune::candidates(own(backend).await?, &filters, now_ms())?;
    let sizes = measure(backend, &stopped).await?;
    let (mut deleted, mut space_reclaimed) = (Vec::new(), 0);
    for known in &stopped {
        let request = RemoveContainerRequest { container: known.id().to_owned(), ..Default::default() };
        match backend.node().remove_container(request).await {
            Ok(_) => {
                space_reclaimed += sizes.get(known.id()).map_or(0, |size| size.writable_bytes);
                deleted.push(known.long_id());
            }
            // It was started or removed in the meantime.
            Err(status) if matches!(status.code(), Code::FailedPrecondition | Code::NotFound) => {}
            Err(status) => return Err(status.into()),
        }
    }
    if filters.is_empty() {
        let pruned = backend.engine().prune_task_layers(proto::wire::PruneTaskLayersRequest {}).await?;
        space_reclaimed += pruned.into_inner().freed_bytes;
    }
    (backend.pruned)("container", space_reclaimed);
    let containers_deleted = Some(deleted).filter(|ids| !ids.is_empty());
    Ok(ApiResponse::ok(&Pruned { containers_deleted, space_reclaimed }))
}

/// Finds a container for an operation that only its node can perform.
async fn find_here(backend: &Backend, name: &str) -> Result<KnownContainer, ApiError> {
    let found = find_container(backend, name).await?;
    if found.is_here {
        return Ok(found.known);
    }
    Err(ApiError::conflict(format!(
        "container {name} is on node {}: run the command there, or use `docker service update --force` to replace it",
        found.known.task().node_id
    )))
}

async fn find_standalone(backend: &Backend, name: &str) -> Result<KnownContainer, ApiError> {
    let known = find_container(backend, name).await?.known;
    if known.is_standalone() { Ok(known) } else { Err(ApiError::conflict(managed_by_service(name))) }
}

fn managed_by_service(name: &str) -> String {
    format!("container {name} is managed by a service: use `docker service update` or `docker service scale`")
}

fn no_content() -> ApiResponse {
    ApiResponse::empty(StatusCode::NO_CONTENT)
}
