//! Attaches a client to a container's main process, over a hijacked connection or a WebSocket.

use crate::{
    ApiError, ApiResponse, Backend, BoxError, Call,
    conversation::{Conversation, ResolvedContainer, find_container, first, not_running, open},
    exec::hear,
    hijack::take_over,
    logs::{self, media_type},
    system::now_ms,
    websocket::Handshake,
};
use bytes::Bytes;
use docker_core::{
    detach_keys::DetachKeys,
    log_frames::{Style, frame},
    version::ApiVersion,
};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use http::{StatusCode, header};
use proto::wire::{
    AttachRequest, ContainerInput, ContainerState, LogOptions, TerminalSize, container_output::Kind,
    container_request::Action, log_line::Stream,
};
use std::future::{pending, ready};
use tokio::{io::AsyncRead, sync::mpsc};

/// The first version whose WebSocket endpoint lets clients select streams.
const WEBSOCKET_STREAMS_SINCE: ApiVersion = ApiVersion(1, 42);

/// The streams that a client wants, and their format.
#[derive(Debug, Clone, Copy)]
struct Streams {
    stdin: bool,
    stdout: bool,
    stderr: bool,
    /// Whether each chunk has a header that names its stream.
    has_headers: bool,
}

type Output = BoxStream<'static, Result<Bytes, BoxError>>;

/// The destination of a client's input.
struct Input {
    sender: mpsc::Sender<ContainerInput>,
    is_read: bool,
    keys: Option<DetachKeys>,
}

/// Attaches over the HTTP connection. For a stopped standalone container, the stream is that of its next run.
pub async fn attach(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    let streams = Streams {
        // A client cannot send input without an upgrade.
        stdin: call.query.flag("stdin") && call.headers.contains_key(header::UPGRADE),
        stdout: call.query.flag("stdout"),
        stderr: call.query.flag("stderr"),
        has_headers: !found.known.has_terminal(),
    };
    let (output, input) = connect(backend, &mut call, &found, streams).await?;
    let media_type = media_type(streams.has_headers, call.version);
    Ok(take_over(&mut call, media_type, output, move |client| forward(client, input)))
}

/// Attaches over a WebSocket, whose messages do not distinguish stdout from stderr.
pub async fn websocket(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    let handshake = Handshake::read(&mut call)?;
    let [stdin, stdout, stderr] = ["stdin", "stdout", "stderr"]
        .map(|name| call.version < WEBSOCKET_STREAMS_SINCE || call.query.flag(name));
    let streams = Streams { stdin, stdout, stderr, has_headers: false };
    let (output, input) = connect(backend, &mut call, &found, streams).await?;
    Ok(handshake.accept(output, move |client| forward(client, input)))
}

/// Opens the log, the live streams or both. `call` is borrowed mutably because its body is not `Sync`.
async fn connect(
    backend: &Backend,
    call: &mut Call,
    found: &ResolvedContainer,
    streams: Streams,
) -> Result<(Output, Option<Input>), ApiError> {
    let keys = DetachKeys::parse(call.query.get("detachKeys").unwrap_or_default());
    let keys = keys.map_err(|error| ApiError::bad_request(error.to_string()))?;
    let (known, follow) = (&found.known, call.query.flag("stream"));
    match known.state() {
        ContainerState::Paused => {
            let message = format!("container {} is paused, unpause the container before attach", call.name);
            return Err(ApiError::conflict(message));
        }
        ContainerState::Restarting => return Err(not_running(known)),
        _ if follow && !known.is_running() && !known.is_standalone() => return Err(not_running(known)),
        _ => {}
    }
    let wants_log = call.query.flag("logs") && (streams.stdout || streams.stderr) && !known.discards_logs();
    // A followed log has neither a gap nor an overlap, but it holds back incomplete lines such as prompts.
    let follows_log = follow && wants_log && known.is_running() && !streams.stdin && !known.has_terminal();
    let (live, input): (Output, _) = match follow && !follows_log {
        true => join(backend, found, streams, keys).await?,
        false => (stream::empty().boxed(), None),
    };
    if !wants_log {
        return Ok((live, input));
    }
    let options = LogOptions {
        follow: follows_log,
        until: input.is_some().then(now_ms),
        stdout: streams.stdout,
        stderr: streams.stderr,
        ..LogOptions::default()
    };
    let style = Style { timestamps: false, details: false, headers: streams.has_headers };
    let log = logs::pieces(backend, found, options, style, None).await?;
    Ok((log.chain(live).boxed(), input))
}

/// Applies `HostConfig.ConsoleSize` to the next start, while the result is held. A node takes the size from an attach.
pub(crate) async fn size_terminal(
    backend: &Backend,
    found: &ResolvedContainer,
) -> Result<Option<Conversation>, ApiError> {
    let Some(size) = found.known.console_size().filter(|_| found.known.has_terminal()) else {
        return Ok(None);
    };
    let mut attached =
        open(backend, found, Action::Attach(AttachRequest { stdin: false, terminal: Some(size) })).await?;
    first(&mut attached).await?;
    Ok(Some(attached))
}

async fn join(
    backend: &Backend,
    found: &ResolvedContainer,
    streams: Streams,
    keys: DetachKeys,
) -> Result<(Output, Option<Input>), ApiError> {
    let terminal = found.known.console_size().filter(|_| !found.known.is_running());
    let mut joined =
        open(backend, found, Action::Attach(AttachRequest { stdin: streams.stdin, terminal })).await?;
    let Some(Kind::Attached(attached)) = first(&mut joined).await? else {
        return Err(ApiError::internal("the container's node did not confirm the attach request"));
    };
    let Conversation { inputs, outputs } = joined;
    let Streams { stdout, stderr, has_headers, .. } = streams;
    let output = outputs.filter_map(move |output| {
        ready(match output.map(|output| output.kind) {
            Ok(Some(Kind::Stdout(bytes))) if stdout => Some(Ok(piece(has_headers, Stream::Stdout, &bytes))),
            Ok(Some(Kind::Stderr(bytes))) if stderr => Some(Ok(piece(has_headers, Stream::Stderr, &bytes))),
            // Clients get the exit code from the wait endpoint.
            Ok(_) => None,
            Err(status) => Some(Err(BoxError::from(status))),
        })
    });
    let input = Input { sender: inputs, is_read: attached.stdin, keys: attached.terminal.then_some(keys) };
    Ok((output.boxed(), Some(input)))
}

/// Forwards a client's input. Returns only when it detaches.
async fn forward(client: impl AsyncRead + Unpin, input: Option<Input>) {
    match input {
        Some(Input { sender, is_read, keys }) => hear(client, sender, is_read, keys).await,
        None => pending().await,
    }
}

/// Encodes a chunk of output, with a stream header or without.
pub fn piece(has_headers: bool, stream: Stream, bytes: &[u8]) -> Bytes {
    let mut piece = Vec::with_capacity(bytes.len() + 8);
    frame(has_headers.then_some(stream), bytes, &mut piece);
    piece.into()
}

/// Resizes the terminal of a container's main process.
pub async fn resize(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let size = size(&call)?;
    let found = find_container(backend, &call.name).await?;
    if !found.known.has_process() {
        return Err(not_running(&found.known));
    }
    first(&mut open(backend, &found, Action::Resize(size)).await?).await?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// Reads the terminal size from the query.
pub fn size(call: &Call) -> Result<TerminalSize, ApiError> {
    let number = |name| Ok::<_, ApiError>(call.query.value::<u32>(name)?.unwrap_or_default());
    Ok(TerminalSize { columns: number("w")?, rows: number("h")? })
}
