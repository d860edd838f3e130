//! Logs of services and tasks.

use crate::{
    ApiError, ApiResponse, Backend, BoxError, Call, Door,
    conversation::{Conversation, ResolvedContainer, find_container, open},
    system::now_ms,
};
use bytes::Bytes;
use docker_core::{
    container::log_details::LogDetails,
    log_frames::{LogFrames, Source, Style},
    log_order::{LogOrder, PAUSE},
    query::Query,
    times,
    version::ApiVersion,
};
use futures::{
    Stream as FutureStream, StreamExt, TryStreamExt,
    future::ready,
    stream::{self, BoxStream},
};
use http::StatusCode;
use proto::wire::{
    ContainerState, GetServiceRequest, GetTaskRequest, LogChunk, LogOptions, LogsRequest, ServiceSpec,
    container_output::Kind, container_request::Action, control_client::ControlClient,
};
use tonic::Status;

/// Since when streams with headers have a media type of their own.
const MULTIPLEXED_SINCE: ApiVersion = ApiVersion(1, 42);

/// What the tasks of a service write.
pub async fn of_service(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = GetServiceRequest { service: call.name.clone() };
    let service = backend.control()?.get_service(request).await;
    let service = service.map_err(|status| ApiError::about("service", &call.name, status))?.into_inner();
    answer(backend, call, service.id, service.spec, false).await
}

/// Returns the log of a container on any node.
pub async fn of_container(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let options = options(&call.query)?;
    let found = find_container(backend, &call.name).await?;
    if found.known.is_standalone() && found.known.discards_logs() {
        return Err(ApiError::new(
            StatusCode::NOT_IMPLEMENTED,
            "configured logging driver does not support reading",
        ));
    }
    let details = call.query.flag("details").then(|| LogDetails::of(&found.known));
    let style = Style {
        timestamps: call.query.flag("timestamps"),
        details: false,
        headers: !found.known.has_terminal(),
    };
    let pieces = pieces(backend, &found, options, style, details).await?;
    Ok(ApiResponse::stream(media_type(style.headers, call.version), pieces))
}

/// Streams a container's log from its node.
pub async fn pieces(
    backend: &Backend,
    found: &ResolvedContainer,
    options: LogOptions,
    style: Style,
    mut details: Option<LogDetails>,
) -> Result<BoxStream<'static, Result<Bytes, BoxError>>, ApiError> {
    if found.known.state() == ContainerState::Created {
        return Ok(stream::empty().boxed());
    }
    let Conversation { outputs, .. } = open(backend, found, Action::Logs(options)).await?;
    let chunks = outputs.filter_map(move |output| {
        ready(match output.map(|output| output.kind) {
            Ok(Some(Kind::Log(mut chunk))) => {
                if let Some(details) = &mut details {
                    chunk.lines.iter_mut().for_each(|line| details.add(line));
                }
                Some(Ok(chunk))
            }
            Ok(Some(Kind::Refused(refused))) => Some(Err(Status::aborted(refused.reason))),
            Ok(_) => None,
            Err(status) => Some(Err(status)),
        })
    });
    let log = Log { control: None, chunks: chunks.boxed(), frames: LogFrames::new(style) };
    Ok(stream::try_unfold(Some(log), next).boxed())
}

/// The media type of a stream whose pieces have headers, or that is as it was written.
pub fn media_type(has_headers: bool, version: ApiVersion) -> &'static str {
    match has_headers && version >= MULTIPLEXED_SINCE {
        true => "application/vnd.docker.multiplexed-stream",
        false => "application/vnd.docker.raw-stream",
    }
}

/// What one task writes.
pub async fn of_task(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let task = backend.control()?.get_task(GetTaskRequest { task: call.name.clone() }).await;
    let task = task.map_err(|status| ApiError::about("task", &call.name, status))?.into_inner();
    answer(backend, call, task.id, task.spec, true).await
}

async fn answer(
    backend: &Backend,
    call: Call,
    target: String,
    spec: Option<ServiceSpec>,
    is_task: bool,
) -> Result<ApiResponse, ApiError> {
    let options = options(&call.query)?;
    let container = spec.and_then(|spec| spec.task).and_then(|task| task.container);
    let style = Style {
        timestamps: call.query.flag("timestamps"),
        details: call.query.flag("details"),
        headers: !container.is_some_and(|container| container.tty),
    };
    let mut control = backend.control()?;
    let chunks = control.logs(LogsRequest { target, options: Some(options) }).await?.into_inner();
    let chunks = in_order(chunks, LogOrder::new(options.follow || is_task)).boxed();
    let log = Log { control: Some(control), chunks, frames: LogFrames::new(style) };
    Ok(ApiResponse::stream(media_type(style.headers, call.version), stream::try_unfold(Some(log), next)))
}

/// The same chunks with the lines of all tasks in order, as far as they come without a pause.
fn in_order(
    chunks: impl FutureStream<Item = Result<LogChunk, Status>>,
    mut order: LogOrder,
) -> impl FutureStream<Item = Result<LogChunk, Status>> {
    let end = stream::once(ready(None));
    let chunks = tokio_stream::StreamExt::timeout(chunks, PAUSE);
    chunks.map(Some).chain(end).flat_map(move |chunk| {
        let (chunks, error) = match chunk {
            Some(Ok(Ok(chunk))) => (order.add(chunk), None),
            Some(Ok(Err(status))) => (order.rest(), Some(Err(status))),
            // A pause, or the end.
            Some(Err(_)) | None => (order.rest(), None),
        };
        stream::iter(chunks.into_iter().map(Ok).chain(error))
    })
}

fn options(query: &Query) -> Result<LogOptions, ApiError> {
    let (stdout, stderr) = (query.flag("stdout"), query.flag("stderr"));
    if !stdout && !stderr {
        return Err(ApiError::bad_request("Bad parameters: you must choose at least one stream"));
    }
    let time = |name| match query.get(name) {
        None | Some("0") => Ok(None),
        Some(text) => times::read_ms(text).map(Some).ok_or_else(|| {
            ApiError::bad_request(format!(
                "invalid value for the parameter `{name}`: expected a Unix timestamp"
            ))
        }),
    };
    // Whatever is no number means all, as in docker.
    let tail = query.get("tail").and_then(|text| text.parse().ok());
    Ok(LogOptions {
        follow: query.flag("follow"),
        tail,
        since: time("since")?,
        until: time("until")?,
        stdout,
        stderr,
    })
}

struct Log {
    /// For telling whose a line is.
    control: Option<ControlClient<Door>>,
    chunks: BoxStream<'static, Result<LogChunk, Status>>,
    frames: LogFrames,
}

/// The next piece, and what comes after it.
async fn next(log: Option<Log>) -> Result<Option<(Bytes, Option<Log>)>, BoxError> {
    let Some(mut log) = log else { return Ok(None) };
    let mut out = Vec::new();
    while out.is_empty() {
        let Some(chunk) = log.chunks.try_next().await? else {
            log.frames.end(&mut out);
            return Ok(Some((out.into(), None)));
        };
        log.chunk(chunk, &mut out).await;
    }
    Ok(Some((out.into(), Some(log))))
}

impl Log {
    async fn chunk(&mut self, chunk: LogChunk, out: &mut Vec<u8>) {
        let task = chunk.task_id;
        if let Some(control) = &mut self.control
            && self.frames.lacks(&task)
        {
            // One that was forgotten meanwhile has no node any more.
            let known = control.get_task(GetTaskRequest { task: task.clone() }).await;
            let known = known.map(tonic::Response::into_inner).unwrap_or_default();
            self.frames.learn(&task, Source { node_id: known.node_id, service_id: known.service_id });
        }
        for line in chunk.lines {
            self.frames.line(&task, line, out);
        }
        if !chunk.warning.is_empty() {
            self.frames.remark(&task, now_ms().saturating_mul(1_000_000), &chunk.warning, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::LogLine;
    use std::{pin::pin, time::Duration};

    #[tokio::test]
    async fn lines_that_have_come_do_not_wait_for_a_node_that_says_nothing() {
        let chunk = LogChunk { lines: vec![LogLine::default()], ..LogChunk::default() };
        let chunks = stream::iter([Ok(chunk.clone())]).chain(stream::pending());
        let mut shown = pin!(in_order(chunks, LogOrder::new(false)));
        let first = tokio::time::timeout(Duration::from_secs(60), shown.next()).await.unwrap();
        assert_eq!(first.unwrap().unwrap(), chunk);
    }
}
