//! Joining a client with a container's main process.

use crate::{
    ApiError, ApiResponse, Backend, Call,
    conversation::{Conversation, ResolvedContainer, find_container, first, open},
    exec::hear,
    hijack::take_over,
    logs::{has_terminal, media_type, pieces},
};
use bytes::Bytes;
use docker_core::{
    container::names::{has_container, is_own, runs},
    detach_keys::DetachKeys,
    log_frames::{Style, frame},
};
use futures::{StreamExt, future::pending};
use http::{StatusCode, header};
use proto::wire::{
    AttachRequest, LogOptions, TerminalSize, container_output::Kind, container_request::Action,
    log_line::Stream,
};
use std::future::ready;

/// Joins a client with a container's main process, or tells it what that has written.
pub async fn attach(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let found = find_container(backend, &call.name).await?;
    let (is_followed, is_past_wanted) = (call.query.flag("stream"), call.query.flag("logs"));
    let task = found.known.task();
    // Clients join one that they have made before they start it.
    let is_to_come = is_own(&task) && !has_container(&task);
    if is_followed && !runs(&task) && !is_to_come {
        return Err(ApiError::conflict(format!("Container {} is not running", call.name)));
    }
    match is_followed && !is_past_wanted {
        true => join(backend, call, &found).await,
        false => log(backend, call, &found, is_followed).await,
    }
}

async fn join(backend: &Backend, mut call: Call, found: &ResolvedContainer) -> Result<ApiResponse, ApiError> {
    let keys = DetachKeys::parse(call.query.get("detachKeys").unwrap_or_default());
    let keys = keys.map_err(|error| ApiError::bad_request(error.to_string()))?;
    // Others have no way to say anything.
    let stdin = call.query.flag("stdin") && call.headers.contains_key(header::UPGRADE);
    let wanted = AttachRequest { stdin, terminal: None };
    let mut joined = open(backend, found, Action::Attach(wanted)).await?;
    let Some(Kind::Attached(attached)) = first(&mut joined).await? else {
        return Err(ApiError::internal("the container's node did not confirm the attach request"));
    };
    let Conversation { inputs, outputs } = joined;
    let (stdout, stderr) = (call.query.flag("stdout"), call.query.flag("stderr"));
    let has_headers = !attached.terminal;
    let pieces = outputs.filter_map(move |output| {
        let piece = match output.map(|output| output.kind) {
            Ok(Some(Kind::Stdout(bytes))) if stdout => Some(Ok(piece(has_headers, Stream::Stdout, &bytes))),
            Ok(Some(Kind::Stderr(bytes))) if stderr => Some(Ok(piece(has_headers, Stream::Stderr, &bytes))),
            // How it ended clients ask for by a call of its own.
            Ok(_) => None,
            Err(status) => Some(Err(status.into())),
        };
        ready(piece)
    });
    let media_type = media_type(has_headers, call.version);
    let keys = attached.terminal.then_some(keys);
    Ok(take_over(&mut call, media_type, pieces, move |said| hear(said, inputs, attached.stdin, keys)))
}

/// A piece of output as the client reads it.
pub fn piece(has_headers: bool, stream: Stream, bytes: &[u8]) -> Bytes {
    let mut piece = Vec::with_capacity(bytes.len() + 8);
    frame(has_headers.then_some(stream), bytes, &mut piece);
    piece.into()
}

async fn log(
    backend: &Backend,
    mut call: Call,
    found: &ResolvedContainer,
    is_followed: bool,
) -> Result<ApiResponse, ApiError> {
    let options = LogOptions {
        follow: is_followed,
        tail: (!call.query.flag("logs")).then_some(0),
        stdout: call.query.flag("stdout"),
        stderr: call.query.flag("stderr"),
        ..LogOptions::default()
    };
    let style = Style { timestamps: false, details: false, headers: !has_terminal(found) };
    let pieces = pieces(backend, found, options, style).await?;
    let media_type = media_type(style.headers, call.version);
    Ok(take_over(&mut call, media_type, pieces, |_said| pending()))
}

/// Makes the terminal of a container's main process as large as the client's.
pub async fn resize(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let size = size(&call)?;
    let found = find_container(backend, &call.name).await?;
    if !runs(&found.known.task()) {
        return Err(ApiError::conflict(format!("Container {} is not running", call.name)));
    }
    first(&mut open(backend, &found, Action::Resize(size)).await?).await?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// The size that a client tells.
pub fn size(call: &Call) -> Result<TerminalSize, ApiError> {
    let number = |name| Ok::<_, ApiError>(call.query.value::<u32>(name)?.unwrap_or_default());
    Ok(TerminalSize { columns: number("w")?, rows: number("h")? })
}
