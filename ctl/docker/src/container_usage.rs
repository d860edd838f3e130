//! The processes (`top`) and the resource usage (`stats`) of a container.

use crate::{
    ApiError, ApiResponse, Backend, BoxError, Call,
    conversation::{Conversation, ResolvedContainer, find_container, first, not_running, open},
    system::now_ms,
};
use bytes::Bytes;
use docker_core::container::usage::{Stats, Top};
use futures::stream;
use proto::wire::{
    ContainerUsage, ProcessTable, ProcessesRequest, UsageRequest, container_output::Kind,
    container_request::Action,
};
use std::time::Duration;
use tokio::{process::Command, time::sleep};

/// The `ps` arguments whose output needs no `ps`.
const DEFAULT_PS_ARGS: &str = "-ef";
/// The interval between the empty samples of a stopped container.
const STOPPED_INTERVAL: Duration = Duration::from_secs(1);

/// Lists the processes of a container.
pub async fn top(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let ps_args = call.query.get("ps_args").unwrap_or(DEFAULT_PS_ARGS);
    let found = find_container(backend, &call.name).await?;
    if !found.known.has_process() {
        return Err(not_running(&found.known));
    }
    let mut conversation = open(backend, &found, Action::Processes(ProcessesRequest {})).await?;
    let Some(Kind::Processes(table)) = first(&mut conversation).await? else {
        return Err(ApiError::internal("the container's node returned no process list"));
    };
    match (ps_args, found.is_here) {
        (DEFAULT_PS_ARGS, _) => Ok(ApiResponse::ok(&Top::new(table, now_ms()))),
        (_, true) => Ok(ApiResponse::ok(&ps(ps_args, &table).await?)),
        (_, false) => Err(ApiError::bad_request(format!(
            "container {} is on another node: run the command there, or remove the ps options",
            call.name
        ))),
    }
}

/// Runs the host's `ps`, as Docker does, and keeps the container's rows.
async fn ps(args: &str, table: &ProcessTable) -> Result<Top, ApiError> {
    let mut command = Command::new("ps");
    // `ps` truncates its lines to COLUMNS.
    command.args(args.split_ascii_whitespace()).env_remove("COLUMNS").kill_on_drop(true);
    let output = command.output().await.map_err(|error| {
        ApiError::internal(format!(
            "cannot run ps: {error}: install it on the node, or remove the ps options"
        ))
    })?;
    // It also exits with 1 if it selects no process.
    if !output.status.success() && output.stdout.is_empty() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(ApiError::bad_request(format!("ps: {}", stderr.lines().next().unwrap_or_default())));
    }
    Top::from_ps(&String::from_utf8_lossy(&output.stdout), table)
        .ok_or_else(|| ApiError::bad_request("Couldn't find PID field in ps output: add the column `pid`"))
}

/// Returns a container's resource usage, once or every second. A stopped container has zeros.
pub async fn stats(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    let follows = call.query.get("stream").is_none() || call.query.flag("stream");
    if follows && call.query.flag("one-shot") {
        return Err(ApiError::bad_request("cannot have stream=true and one-shot=true: add stream=false"));
    }
    let mut samples = Samples { backend: backend.clone(), found, source: None, previous: None };
    samples.connect().await?;
    if follows {
        let lines = stream::unfold((samples, true), |(mut samples, is_first)| async move {
            let line = samples.next_streamed(is_first).await?;
            Some((Ok::<_, BoxError>(line), (samples, false)))
        });
        return Ok(ApiResponse::stream("application/json", lines));
    }
    // Clients need two samples to compute the CPU usage.
    let count = if call.query.flag("one-shot") { 1 } else { 2 };
    let mut last = None;
    for _ in 0..count {
        last = samples.next().await?.or(last);
    }
    let last = last.map_or_else(|| samples.line(ContainerUsage::default()), Ok)?;
    Ok(ApiResponse::stream("application/json", stream::once(async { Ok(last) })))
}

/// The usage samples of one container.
struct Samples {
    backend: Backend,
    found: ResolvedContainer,
    /// Absent while the container does not run.
    source: Option<Conversation>,
    previous: Option<ContainerUsage>,
}

impl Samples {
    async fn connect(&mut self) -> Result<(), ApiError> {
        if self.found.known.has_process() {
            let action = Action::Usage(UsageRequest { follow: true });
            self.source = Some(open(&self.backend, &self.found, action).await?);
        }
        Ok(())
    }

    /// Returns the next sample of the current run, or `None` after its exit.
    async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        let Some(source) = &mut self.source else { return Ok(None) };
        if let Some(Kind::Usage(usage)) = first(source).await? {
            return self.line(usage).map(Some);
        }
        (self.source, self.previous) = (None, None);
        Ok(None)
    }

    /// Returns the next sample of a stream. That of a standalone container continues across runs until it is removed.
    async fn next_streamed(&mut self, is_first: bool) -> Option<Bytes> {
        if let Ok(Some(line)) = self.next().await {
            return Some(line);
        }
        if !self.found.known.is_standalone() {
            return None;
        }
        if !is_first {
            sleep(STOPPED_INTERVAL).await;
            self.found = find_container(&self.backend, self.found.known.id()).await.ok()?;
            self.connect().await.ok()?;
        }
        self.line(ContainerUsage::default()).ok()
    }

    fn line(&mut self, usage: ContainerUsage) -> Result<Bytes, ApiError> {
        let known = &self.found.known;
        let stats =
            Stats::new(&known.long_id(), &format!("/{}", known.name()), self.previous.as_ref(), &usage);
        self.previous = Some(usage);
        let mut line = serde_json::to_vec(&stats).map_err(|error| ApiError::internal(error.to_string()))?;
        line.push(b'\n');
        Ok(line.into())
    }
}
