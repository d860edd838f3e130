//! Logs of services and tasks.

use crate::{
    ApiError, ApiResponse, Backend, BoxError, Call, Door,
    conversation::{Conversation, ResolvedContainer, find_container, open},
    system::now_ms,
};
use bytes::Bytes;
use docker_core::{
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
use proto::wire::{
    GetServiceRequest, GetTaskRequest, LogChunk, LogOptions, LogsRequest, ServiceSpec,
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

/// What a container writes, on whichever node.
pub async fn of_container(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    let has_headers = !has_terminal(&found);
    let style = Style { timestamps: call.query.flag("timestamps"), details: false, headers: has_headers };
    let pieces = pieces(backend, &found, options(&call.query)?, style).await?;
    Ok(ApiResponse::stream(media_type(has_headers, call.version), pieces))
}

/// What a container writes, as it comes from its node.
pub async fn pieces(
    backend: &Backend,
    found: &ResolvedContainer,
    options: LogOptions,
    style: Style,
) -> Result<impl FutureStream<Item = Result<Bytes, BoxError>> + Send + use<>, ApiError> {
    let Conversation { outputs, .. } = open(backend, found, Action::Logs(options)).await?;
    let chunks = outputs.filter_map(async |output| match output.map(|output| output.kind) {
        Ok(Some(Kind::Log(chunk))) => Some(Ok(chunk)),
        Ok(Some(Kind::Refused(refused))) => Some(Err(Status::aborted(refused.reason))),
        Ok(_) => None,
        Err(status) => Some(Err(status)),
    });
    let log = Log { control: None, chunks: chunks.boxed(), frames: LogFrames::new(style) };
    Ok(stream::try_unfold(Some(log), next))
}

/// Whether a container's program has a terminal, and so one stream only.
pub fn has_terminal(found: &ResolvedContainer) -> bool {
    let spec = found.known.task().spec.and_then(|spec| spec.task?.container);
    spec.is_some_and(|container| container.tty)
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
