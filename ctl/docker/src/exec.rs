//! Programs that clients run in containers.

use crate::{
    ApiError, ApiResponse, Backend, Call,
    attach::{piece, size},
    conversation::{Conversation, ResolvedContainer, find_container, first, not_running, open},
    execs::{Exec, Execs},
    hijack::take_over,
    logs::media_type,
};
use bytes::Bytes;
use docker_core::{
    detach_keys::{DetachKeys, Typed},
    exec_config::{ExecConfig, ExecStart, InspectedExec, NOT_RUN, Progress},
};
use futures::StreamExt;
use http::{StatusCode, header};
use proto::wire::{
    ContainerInput, ContainerState, StdinEnd, container_input, container_output::Kind,
    container_request::Action, log_line::Stream,
};
use serde::Serialize;
use std::{future::pending, sync::Arc};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    sync::mpsc,
};
use tokio_stream::wrappers::ReceiverStream;

/// Pieces that may wait for the client; then the program waits.
const PIECES_MAX: usize = 4;
/// How much of what a client says is read at once.
const CHUNK: usize = 64 << 10;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    id: String,
}

/// Creates an exec instance in a running container.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let config: ExecConfig = call.json().await?;
    if let Some(problem) = config.problem() {
        return Err(ApiError::bad_request(problem));
    }
    DetachKeys::parse(&config.detach_keys).map_err(|error| ApiError::bad_request(error.to_string()))?;
    let container_id = find_running(backend, &call.name).await?.known.long_id();
    let id = backend.execs.add(Exec {
        container_id,
        config,
        progress: Progress::Created,
        pid: 0,
        inputs: None,
    })?;
    Ok(ApiResponse::json(StatusCode::CREATED, &Created { id }))
}

async fn find_running(backend: &Backend, name: &str) -> Result<ResolvedContainer, ApiError> {
    let found = find_container(backend, name).await?;
    match found.known.state() {
        ContainerState::Running => Ok(found),
        ContainerState::Paused => {
            Err(ApiError::conflict(format!("Container {name} is paused, unpause the container before exec")))
        }
        _ => Err(not_running(&found.known)),
    }
}

/// Starts an exec instance, and attaches the client unless it detaches.
pub async fn start(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let start: ExecStart = call.json().await?;
    let container_id = backend.execs.get(&call.name)?.container_id;
    let container = find_running(backend, &container_id).await?;
    let Exec { config, .. } = backend.execs.begin(&call.name)?;
    let (pieces, to_send) = mpsc::channel(PIECES_MAX);
    // As in Docker, the start request decides the framing, and the create request whether there is a terminal.
    let has_headers = !start.tty;
    let run = Run {
        execs: backend.execs.clone(),
        id: call.name.clone(),
        config: config.clone(),
        has_headers,
        pieces,
    };
    let not_run = |_: &ApiError| backend.execs.progressed(&call.name, Progress::Ended(NOT_RUN));
    let opened = open(backend, &container, Action::Exec(config.request(&call.name, &start)))
        .await
        .inspect_err(not_run);
    let mut conversation = match opened {
        Err(refusal) if !start.detach && call.headers.contains_key(header::UPGRADE) => {
            // Of a refused take-over docker's client shows the status only, so the reason comes where the output would.
            let reason = piece(has_headers, Stream::Stderr, format!("{refusal}\r\n").as_bytes());
            let said = futures::stream::iter([Ok(reason)]);
            let media_type = media_type(has_headers, call.version);
            return Ok(take_over(&mut call, media_type, said, |_| pending()));
        }
        opened => opened?,
    };
    backend.execs.joined(&call.name, conversation.inputs.clone());
    if start.detach {
        say(&conversation.inputs, container_input::Kind::StdinEnd(StdinEnd {})).await;
        let begun = first(&mut conversation).await.inspect_err(not_run)?;
        run.note(begun.as_ref());
        tokio::spawn(run.until_over(conversation));
        return Ok(ApiResponse::empty(StatusCode::OK));
    }
    let inputs = conversation.inputs.clone();
    tokio::spawn(run.until_over(conversation));
    if !config.attach_stdin || !call.headers.contains_key(header::UPGRADE) {
        // Nobody is there who could say anything.
        say(&inputs, container_input::Kind::StdinEnd(StdinEnd {})).await;
    }
    let keys = config.tty.then(|| DetachKeys::parse(&config.detach_keys).ok()).flatten();
    let hear = move |said| hear(said, inputs, config.attach_stdin, keys);
    let media_type = media_type(has_headers, call.version);
    Ok(take_over(&mut call, media_type, ReceiverStream::new(to_send).map(Ok), hear))
}

/// A program that was started for a client.
struct Run {
    execs: Arc<Execs>,
    id: String,
    config: ExecConfig,
    has_headers: bool,
    pieces: mpsc::Sender<Bytes>,
}

impl Run {
    /// Hands on what the program writes. It goes on when the client has gone, and its end is noted all the same.
    async fn until_over(self, mut conversation: Conversation) {
        loop {
            let kind = match conversation.outputs.message().await {
                Ok(Some(output)) => output.kind,
                Ok(None) => break,
                Err(status) => {
                    let reason = format!("lost the connection to the exec process: {}\r\n", status.message());
                    self.send(Stream::Stderr, reason.as_bytes()).await;
                    break;
                }
            };
            let (stream, bytes) = match kind {
                Some(Kind::Stdout(bytes)) if self.config.attach_stdout => (Stream::Stdout, bytes),
                Some(Kind::Stderr(bytes)) if self.config.attach_stderr => (Stream::Stderr, bytes),
                Some(Kind::Refused(refused)) => {
                    self.execs.progressed(&self.id, Progress::Ended(NOT_RUN));
                    (Stream::Stdout, format!("{}\r\n", self.config.failure(&refused)).into_bytes())
                }
                kind => {
                    self.note(kind.as_ref());
                    continue;
                }
            };
            self.send(stream, &bytes).await;
        }
    }

    async fn send(&self, stream: Stream, bytes: &[u8]) {
        let _ = self.pieces.send(piece(self.has_headers, stream, bytes)).await;
    }

    fn note(&self, kind: Option<&Kind>) {
        match kind {
            Some(Kind::Started(started)) => self.execs.started(&self.id, started.pid),
            Some(Kind::Ended(ended)) => self.execs.progressed(&self.id, Progress::Ended(ended.code)),
            _ => {}
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        // Before the stream ends: the client asks for the exit code as soon as it sees that.
        self.execs.lost(&self.id);
    }
}

/// Forwards the client's input. Returns only when it types the detach keys.
pub async fn hear(
    mut said: impl AsyncRead + Unpin,
    inputs: mpsc::Sender<ContainerInput>,
    is_wanted: bool,
    mut keys: Option<DetachKeys>,
) {
    let mut chunk = vec![0; CHUNK];
    while is_wanted && let Ok(length @ 1..) = said.read(&mut chunk).await {
        let read = &chunk[..length];
        let Typed { bytes, leaves } = match &mut keys {
            Some(keys) => keys.take(read),
            None => Typed { bytes: read.to_vec(), leaves: false },
        };
        say(&inputs, container_input::Kind::Stdin(bytes)).await;
        if leaves {
            return;
        }
    }
    say(&inputs, container_input::Kind::StdinEnd(StdinEnd {})).await;
    pending().await
}

async fn say(inputs: &mpsc::Sender<ContainerInput>, kind: container_input::Kind) {
    // Fails only if the conversation is over.
    let _ = inputs.send(ContainerInput { kind: Some(kind) }).await;
}

/// Says how far a program has come.
pub fn inspect(backend: &Backend, call: &Call) -> Result<ApiResponse, ApiError> {
    let Exec { container_id, config, progress, pid, .. } = backend.execs.get(&call.name)?;
    Ok(ApiResponse::ok(&InspectedExec::new(call.name.clone(), container_id, &config, progress, pid)))
}

/// Makes a program's terminal as large as the client's.
pub async fn resize(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let size = size(&call)?;
    let Exec { inputs, progress, .. } = backend.execs.get(&call.name)?;
    match inputs {
        Some(inputs) if progress == Progress::Running => {
            say(&inputs, container_input::Kind::Resize(size)).await;
            Ok(ApiResponse::empty(StatusCode::OK))
        }
        _ => Err(ApiError::conflict(format!("exec {} is not running", call.name))),
    }
}
