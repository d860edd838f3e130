//! Containers: those of this node in the list, each of the cluster by its name.

use crate::{
    ApiError, ApiResponse, Backend, BoxError, Call,
    conversation::{Conversation, ResolvedContainer, ended, find_container, first, gone, open, own},
    system::now_ms,
};
use bytes::Bytes;
use docker_core::container::{
    inspect::InspectedContainer,
    list::{FILTERS, listed},
    names::{is_own, runs},
    parts::{KnownContainer, slashed_name},
    usage::{Stats, Top},
};
use futures::{FutureExt, stream};
use http::StatusCode;
use proto::{
    model::Signal,
    wire::{
        ContainerUsage, ProcessesRequest, SignalRequest, StopContainerRequest, UsageRequest,
        container_output::Kind, container_request::Action,
    },
};
use serde::Serialize;
use std::time::Duration;
use tokio::time::timeout;

/// How long a container that is stopped has, if its service does not say.
const GRACE_MS: u64 = 10_000;
/// How long it may take to find out that a container has ended, after a signal did not reach it.
const ENDED_MAX: Duration = Duration::from_secs(2);

/// The containers of this node that match.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let limit = call.query.value::<i64>("limit")?.and_then(|limit| usize::try_from(limit).ok());
    let limit = limit.filter(|&limit| limit > 0);
    Ok(ApiResponse::ok(&listed(own(backend).await?, &filters, call.query.flag("all"), limit, now_ms())))
}

/// One container.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    Ok(ApiResponse::ok(&InspectedContainer::from(&found.known)))
}

/// What runs in a container.
pub async fn top(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    if call.query.get("ps_args").is_some_and(|args| args != "-ef") {
        return Err(ApiError::bad_request("only `ps -ef` is supported: remove the ps options"));
    }
    let found = find_container(backend, &call.name).await?;
    let mut asked = open(backend, &found, Action::Processes(ProcessesRequest {})).await?;
    match first(&mut asked).await? {
        Some(Kind::Processes(table)) => Ok(ApiResponse::ok(&Top::new(table, now_ms()))),
        _ => Err(ApiError::internal("the container's node returned no process list")),
    }
}

/// What a container uses: every second, or once.
pub async fn stats(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    let is_wanted = |name| call.query.get(name).is_none() || call.query.flag(name);
    let follows = is_wanted("stream");
    // Without the one before it, a client can't reckon anything from one.
    let count = if call.query.flag("one-shot") { 1 } else { 2 };
    let asked = open(backend, &found, Action::Usage(UsageRequest { follow: follows || count == 2 })).await?;
    let mut usages = Usages { asked, before: None, found };
    if follows {
        let lines = stream::unfold(usages, |mut usages| async {
            let line = usages.next().await.ok()??;
            Some((Ok::<_, BoxError>(line), usages))
        });
        return Ok(ApiResponse::stream("application/json", lines));
    }
    let mut last = None;
    for _ in 0..count {
        last = usages.next().await?.or(last);
    }
    // One that has ended uses nothing.
    let last = last.map_or_else(|| usages.line(ContainerUsage::default()), Ok)?;
    Ok(ApiResponse::stream("application/json", stream::once(async { Ok(last) })))
}

struct Usages {
    asked: Conversation,
    before: Option<ContainerUsage>,
    found: ResolvedContainer,
}

impl Usages {
    /// The next line; `None` when the container has ended.
    async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        match first(&mut self.asked).await? {
            Some(Kind::Usage(usage)) => self.line(usage).map(Some),
            _ => Ok(None),
        }
    }

    fn line(&mut self, usage: ContainerUsage) -> Result<Bytes, ApiError> {
        let task = self.found.known.task();
        let stats = Stats::new(&task.id, &slashed_name(&task), self.before.as_ref(), &usage);
        self.before = Some(usage);
        let mut line = serde_json::to_vec(&stats).map_err(|error| ApiError::internal(error.to_string()))?;
        line.push(b'\n');
        Ok(line.into())
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Ended {
    status_code: i32,
    error: Option<Failure>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failure {
    message: String,
}

/// Tells a container's exit code once it has ended or, if that is asked for, is gone as well. The answer begins before that:
/// clients wait for its beginning only.
pub async fn wait(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (is_start_awaited, is_removal_awaited) = match call.query.get("condition").unwrap_or_default() {
        "" | "not-running" => (false, false),
        "next-exit" => (true, false),
        "removed" => (true, true),
        other => return Err(ApiError::bad_request(format!("invalid condition: {other:?}"))),
    };
    let (found, backend) = (find_container(backend, &call.name).await?, backend.clone());
    let ended = async move {
        let ended = match ended(&backend, &found, is_start_awaited).await {
            Ok(status_code) => Ended { status_code, error: None },
            Err(refusal) => Ended { status_code: 125, error: Some(Failure { message: refusal.message }) },
        };
        if is_removal_awaited && is_own(&found.known.task()) {
            gone(&backend, &found).await;
        }
        serde_json::to_vec(&ended).map(Bytes::from).map_err(BoxError::from)
    };
    Ok(ApiResponse::stream("application/json", ended.into_stream()))
}

/// Sends a signal to a container's main process. What its service does when it ends is the service's matter.
pub async fn kill(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    call.query.value::<Signal>("signal")?;
    let found = find_container(backend, &call.name).await?;
    let signal = call.query.get("signal").unwrap_or("KILL").to_owned();
    send(backend, &found, signal).await?;
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

/// Asks a container to end, and ends it if it does not.
pub async fn stop(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    call.query.value::<Signal>("signal")?;
    let found = find_container(backend, &call.name).await?;
    let asked = call.query.value::<i64>("t")?;
    let asked = asked.map(|seconds| u64::try_from(seconds).map_or(u64::MAX, |it| it.saturating_mul(1000)));
    if is_own(&found.known.task()) && call.query.get("signal").is_none() {
        let is_running = runs(&found.known.task());
        let request = StopContainerRequest { container: found.known.task().id, grace_ms: asked };
        backend.node().stop_container(request).await?;
        return Ok(ApiResponse::empty(if is_running {
            StatusCode::NO_CONTENT
        } else {
            StatusCode::NOT_MODIFIED
        }));
    }
    let grace = Duration::from_millis(asked.unwrap_or_else(|| grace_ms(&found.known)));
    let signal = call.query.get("signal").unwrap_or_default();
    if !runs(&found.known.task()) || !reached(backend, &found, signal).await? {
        return Ok(ApiResponse::empty(StatusCode::NOT_MODIFIED));
    }
    match timeout(grace, ended(backend, &found, true)).await {
        Ok(ended) => drop(ended?),
        Err(_) if reached(backend, &found, "KILL").await? => drop(ended(backend, &found, true).await?),
        Err(_) => {}
    }
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

/// Sends a signal to a container that is to end; `false` if it has ended by itself.
async fn reached(backend: &Backend, found: &ResolvedContainer, signal: &str) -> Result<bool, ApiError> {
    let Err(refusal) = send(backend, found, signal.to_owned()).await else { return Ok(true) };
    match timeout(ENDED_MAX, ended(backend, found, true)).await {
        Ok(Ok(_)) => Ok(false),
        _ => Err(refusal),
    }
}

async fn send(backend: &Backend, found: &ResolvedContainer, signal: String) -> Result<(), ApiError> {
    first(&mut open(backend, found, Action::Signal(SignalRequest { signal })).await?).await.map(drop)
}

fn grace_ms(known: &KnownContainer) -> u64 {
    let container = known.task().spec.and_then(|spec| spec.task?.container);
    container.and_then(|container| container.stop_grace_period_ms).unwrap_or(GRACE_MS)
}
