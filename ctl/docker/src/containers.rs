//! The endpoints that list, inspect, signal and wait for containers. The list has those of this node; on a manager, the others
//! also reach the containers of services on other nodes.

pub use crate::container_usage::{stats, top};

use crate::{
    ApiError, ApiResponse, Backend, BoxError, Call, absent,
    conversation::{
        ResolvedContainer, conflict, find_container, first, measure, not_running, open, own, task_exit,
    },
    system::now_ms,
};
use bytes::Bytes;
use docker_core::container::{
    inspect::InspectedContainer,
    list::{FILTERS, ListedContainer, chosen_with, link_names},
    names::is_prefix,
    parts::KnownContainer,
};
use futures::FutureExt;
use http::StatusCode;
use proto::{
    model::Signal,
    wire::{
        ContainerState, GetServiceRequest, InspectImageRequest, KillContainerRequest,
        ListLocalNetworksRequest, ListNetworksRequest, ListVolumesRequest, SignalRequest,
        StopContainerRequest, UnpauseContainerRequest, WaitContainerRequest, WatchEventsRequest,
        container_request::Action,
    },
};
use serde::Serialize;
use std::{
    collections::{BTreeSet, HashMap},
    slice,
    time::Duration,
};
use tokio::time::timeout;
use tonic::Code;

/// The default stop timeout.
const GRACE_MS: u64 = 10_000;
/// How long to wait for the exit of a container that a signal did not reach.
const ENDED_MAX: Duration = Duration::from_secs(2);
/// The exit code of a wait that failed.
const WAIT_FAILED: i32 = 125;

/// Lists the containers of this node that match.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let limit = call.query.value::<i64>("limit")?.and_then(|limit| usize::try_from(limit).ok());
    let limit = limit.filter(|&limit| limit > 0);
    let all = own(backend).await?;
    let (links, ancestors) = (link_names(&all), descendants(backend, filters.values("ancestor"), &all).await);
    let chosen = chosen_with(all, &filters, call.query.flag("all"), limit, &ancestors)?;
    let sizes = if call.query.flag("size") { measure(backend, &chosen).await? } else { HashMap::new() };
    let (now, version) = (now_ms(), call.version);
    let listed = |known: &KnownContainer| {
        ListedContainer::new(known, now)
            .with_size(sizes.get(known.id()))
            .with_link_names(links.get(&known.name()))
            .for_version(version)
    };
    Ok(ApiResponse::ok(&chosen.iter().map(listed).collect::<Vec<_>>()))
}

/// Returns the IDs of these images, and of the containers' images that add layers to one of them.
async fn descendants(
    backend: &Backend,
    images: &[String],
    containers: &[KnownContainer],
) -> BTreeSet<String> {
    let (mut ids, mut bases) = (BTreeSet::new(), Vec::new());
    for image in images {
        if let Some((id, layers)) = image_layers(backend, image).await {
            ids.insert(id);
            bases.push(layers);
        }
    }
    if bases.is_empty() {
        return ids;
    }
    let used: BTreeSet<String> = containers.iter().map(|known| known.image_id().to_owned()).collect();
    for image in &used {
        if let Some((id, layers)) = image_layers(backend, image).await
            && bases.iter().any(|base| layers.len() > base.len() && layers.starts_with(base))
        {
            ids.insert(id);
        }
    }
    ids
}

/// Returns the ID and the layer digests of an image, if the node has it.
async fn image_layers(backend: &Backend, image: &str) -> Option<(String, Vec<String>)> {
    let request = InspectImageRequest { image: image.to_owned() };
    let found = backend.node().inspect_image(request).await.ok()?.into_inner();
    Some((found.summary?.id, found.layer_digests))
}

/// Describes one container.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (name, wants_size, version) = (call.name.as_str(), call.query.flag("size"), call.version);
    let ResolvedContainer { known, is_here } = find_container(backend, name).await?;
    // `docker inspect` tries containers first, and a short name such as `db` often starts some ID.
    let is_short_prefix = !is_prefix(name) && known.id().starts_with(name) && known.name() != name;
    if is_short_prefix && names_another_object(backend, name).await {
        return Err(absent::container(name));
    }
    let sizes =
        if wants_size && is_here { measure(backend, slice::from_ref(&known)).await? } else { HashMap::new() };
    let inspected = InspectedContainer::from(&known)
        .with_size(sizes.get(known.id()))
        .with_execs(backend.execs.unfinished(&known.long_id()))
        .for_version(version);
    Ok(ApiResponse::ok(&inspected))
}

/// Whether an image, volume, network or service has exactly this name.
async fn names_another_object(backend: &Backend, name: &str) -> bool {
    let mut node = backend.node();
    if node.inspect_image(InspectImageRequest { image: format!("{name}:latest") }).await.is_ok() {
        return true;
    }
    let mut names = Vec::new();
    if let Ok(found) = node.list_volumes(ListVolumesRequest {}).await {
        names.extend(found.into_inner().volumes.into_iter().map(|volume| volume.name));
    }
    if let Ok(found) = backend.engine().list_local_networks(ListLocalNetworksRequest {}).await {
        names.extend(found.into_inner().networks.into_iter().filter_map(|network| Some(network.spec?.name)));
    }
    if let Ok(mut control) = backend.control() {
        if let Ok(found) = control.get_service(GetServiceRequest { service: name.to_owned() }).await {
            names.extend(found.into_inner().spec.map(|spec| spec.name));
        }
        if let Ok(found) = control.list_networks(ListNetworksRequest {}).await {
            names.extend(
                found.into_inner().networks.into_iter().filter_map(|network| Some(network.spec?.name)),
            );
        }
    }
    names.iter().any(|other| other == name)
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Exit {
    status_code: i32,
    error: Option<Failure>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failure {
    message: String,
}

/// Returns a container's exit code once the condition holds. The headers are sent first: clients start the container as soon as
/// they have them.
pub async fn wait(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let since = now_ms();
    let request = match call.query.get("condition").unwrap_or_default() {
        "" | "not-running" => WaitContainerRequest::default(),
        "next-exit" => WaitContainerRequest { exited_after: Some(since), ..Default::default() },
        "removed" => WaitContainerRequest { next_end: true, removed: true, ..Default::default() },
        other => return Err(ApiError::bad_request(format!("invalid condition: {other:?}"))),
    };
    let (found, backend) = (find_container(backend, &call.name).await?, backend.clone());
    let exit = async move {
        let code = match found.known.is_standalone() {
            true => standalone_exit(&backend, &found.known, request, since).await,
            false => task_exit(&backend, &found).await,
        };
        let exit = match code {
            Ok(status_code) => Exit { status_code, error: None },
            Err(error) => Exit { status_code: WAIT_FAILED, error: Some(Failure { message: error.message }) },
        };
        serde_json::to_vec(&exit).map(Bytes::from).map_err(BoxError::from)
    };
    Ok(ApiResponse::stream("application/json", exit.into_stream()))
}

async fn standalone_exit(
    backend: &Backend,
    known: &KnownContainer,
    request: WaitContainerRequest,
    since: i64,
) -> Result<i32, ApiError> {
    let request = WaitContainerRequest { container: known.id().to_owned(), ..request };
    match backend.node().wait_container(request).await {
        Ok(exit) => return Ok(exit.into_inner().code),
        Err(status) if status.code() == Code::NotFound => {}
        Err(status) => return Err(status.into()),
    }
    // It was removed before the RPC arrived. If it exited since the lookup, the event log has the code.
    let past = WatchEventsRequest { since: Some(since), until: Some(now_ms()), ..Default::default() };
    let mut events = backend.node().watch_containers(past).await?.into_inner();
    let mut code = known.exit_code();
    while let Some(batch) = events.message().await? {
        for event in batch.events.iter().filter(|event| event.id == known.id() && event.action == "die") {
            code = event.attributes.get("exitCode").and_then(|code| code.parse().ok()).unwrap_or(code);
        }
    }
    Ok(code)
}

/// Sends a signal to a container's main process. For SIGKILL, the default, it responds after the exit.
pub async fn kill(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let signal = call.query.value::<Signal>("signal")?.unwrap_or(Signal::KILL);
    let found = find_container(backend, &call.name).await?;
    let cannot = |error: ApiError| {
        ApiError::new(error.status, format!("Cannot kill container: {}: {}", call.name, error.message))
    };
    if !found.known.is_running() {
        return Err(cannot(not_running(&found.known)));
    }
    if found.known.is_standalone() || found.known.state() == ContainerState::Paused {
        let request =
            KillContainerRequest { container: found.known.id().to_owned(), signal: signal.to_string() };
        backend.engine().kill_container(request).await.map_err(conflict).map_err(cannot)?;
    } else {
        // Through the managers, which audit it.
        send(backend, &found, &signal.to_string()).await?;
        if signal == Signal::KILL {
            // It fails if the task is already gone, which is an exit too.
            let _ = task_exit(backend, &found).await;
        }
    }
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

/// Sends the stop signal, and kills the container after the timeout.
pub async fn stop(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (signal, grace_ms) = (signal(&call)?, grace_ms(&call)?);
    let found = find_container(backend, &call.name).await?;
    let was_running = if found.known.is_standalone() {
        // Also if it does not run: that cancels a start in progress.
        let request = StopContainerRequest { container: found.known.id().to_owned(), grace_ms, signal };
        match backend.node().stop_container(request).await {
            Err(status) if status.code() != Code::NotFound => return Err(conflict(status)),
            _ => found.known.is_running(),
        }
    } else {
        found.known.is_running() && stop_task(backend, &found, &signal, grace_ms).await?
    };
    Ok(ApiResponse::empty(if was_running { StatusCode::NO_CONTENT } else { StatusCode::NOT_MODIFIED }))
}

/// Stops the container of a service's task. Returns whether it was still running.
async fn stop_task(
    backend: &Backend,
    found: &ResolvedContainer,
    signal: &str,
    grace_ms: Option<u64>,
) -> Result<bool, ApiError> {
    if found.known.state() == ContainerState::Paused {
        let request = UnpauseContainerRequest { container: found.known.id().to_owned() };
        backend.engine().unpause_container(request).await.map_err(conflict)?;
    }
    if !reached(backend, found, signal).await? {
        return Ok(false);
    }
    let of_spec = found.known.task().spec.and_then(|spec| spec.task?.container?.stop_grace_period_ms);
    let grace = Duration::from_millis(grace_ms.or(of_spec).unwrap_or(GRACE_MS));
    if let Ok(exit) = timeout(grace, task_exit(backend, found)).await {
        exit?;
    } else if reached(backend, found, "KILL").await? {
        task_exit(backend, found).await?;
    }
    Ok(true)
}

/// Signals a container that is being stopped. Returns `false` if it has exited by itself.
async fn reached(backend: &Backend, found: &ResolvedContainer, signal: &str) -> Result<bool, ApiError> {
    let Err(error) = send(backend, found, signal).await else { return Ok(true) };
    match timeout(ENDED_MAX, task_exit(backend, found)).await {
        Ok(Ok(_)) => Ok(false),
        _ => Err(error),
    }
}

async fn send(backend: &Backend, found: &ResolvedContainer, signal: &str) -> Result<(), ApiError> {
    let action = Action::Signal(SignalRequest { signal: signal.to_owned() });
    first(&mut open(backend, found, action).await?).await.map(drop)
}

/// Reads the parameter `signal` of a stop or restart; empty for the container's stop signal.
pub fn signal(call: &Call) -> Result<String, ApiError> {
    Ok(call.query.value::<Signal>("signal")?.map(|signal| signal.to_string()).unwrap_or_default())
}

/// Reads the parameter `t` of a stop or restart. A negative timeout means no limit.
pub fn grace_ms(call: &Call) -> Result<Option<u64>, ApiError> {
    let seconds = call.query.value::<i64>("t")?;
    Ok(seconds.map(|seconds| u64::try_from(seconds).map_or(u64::MAX, |seconds| seconds.saturating_mul(1000))))
}
