//! Files copied out of containers and into them, as tar archives: what `docker cp` does.

use crate::{
    ApiError, ApiResponse, Backend, BoxError, Call,
    conversation::{self, Conversation, ResolvedContainer, find_container},
};
use bytes::Bytes;
use docker_core::container::file::{base, path_stat};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use http::{HeaderValue, StatusCode};
use proto::wire::{
    ContainerInput, ContainerRefusal, CopyInRequest, CopyOutRequest, FoundFile, LookRequest, StdinEnd,
    container_input, container_output::Kind, container_request::Action,
};
use std::{future::pending, pin::pin, time::Duration};
use tokio::{sync::mpsc, time::timeout};

/// Where clients look for what is at the path.
const PATH_STAT: &str = "x-docker-container-path-stat";
/// The largest piece of an archive that is sent on at once.
const PIECE: usize = 1 << 20;
/// How long a client may go on sending an archive that was refused.
const DISCARD_MAX: Duration = Duration::from_secs(10);

/// Tells what is at a path.
pub async fn look(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (found, path) = (find_container(backend, &call.name).await?, path(&call)?);
    let file = file(backend, &found, &call.name, &path).await?;
    with_stat(ApiResponse::empty(StatusCode::OK), &path, &file)
}

/// Sends what is at a path.
pub async fn read(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (found, path) = (find_container(backend, &call.name).await?, path(&call)?);
    let file = file(backend, &found, &call.name, &path).await?;
    let name = base(&path).to_owned();
    let wanted = CopyOutRequest { path: path.clone(), name, keep_owners: true };
    let mut sent = open(backend, &found, Action::CopyOut(wanted)).await?;
    // What can't be read at all is told by the status.
    let begin = heard(&mut sent).await?;
    let rest = stream::unfold(sent, |mut sent| async {
        let next = heard(&mut sent).await;
        Some((next, sent))
    });
    let pieces = stream::once(async { Ok(begin) }).chain(rest).map_err(BoxError::from);
    let pieces = pieces.try_take_while(|kind| {
        let goes_on = match kind {
            Some(Kind::Ended(_)) => Ok(false),
            // A part must not be taken for the whole.
            None => Err("the connection to the container's node was lost".into()),
            Some(_) => Ok(true),
        };
        async move { goes_on }
    });
    let pieces = pieces.try_filter_map(|kind| async {
        Ok(match kind {
            Some(Kind::Stdout(piece)) => Some(Bytes::from(piece)),
            _ => None,
        })
    });
    with_stat(ApiResponse::stream("application/x-tar", pieces), &path, &file)
}

/// Extracts an archive into a directory.
pub async fn write(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let mut taken = match start_write(backend, &call).await {
        Ok(taken) => taken,
        Err(error) => {
            call.discard().await;
            return Err(error);
        }
    };
    let (inputs, mut pieces) = (taken.inputs.clone(), pin!(call.into_pieces()));
    let answer = tokio::select! {
        output = taken.outputs.message() => match output.map(|output| output?.kind) {
            Ok(Some(Kind::Refused(refused))) => Err(extraction_error(refused)),
            other => other.map_err(ApiError::from),
        },
        broken = send_on(&mut pieces, inputs) => Err(broken),
    };
    match answer {
        Ok(Some(Kind::Ended(_))) => Ok(ApiResponse::empty(StatusCode::OK)),
        Ok(_) => Err(ApiError::internal("the connection to the container's node was lost")),
        Err(refusal) => {
            // A client that can't finish does not listen to the answer.
            let _ = timeout(DISCARD_MAX, async { while let Some(Ok(_)) = pieces.next().await {} }).await;
            Err(refusal)
        }
    }
}

/// Checks the destination, and opens the stream that takes the archive.
fn start_write<'a>(
    backend: &'a Backend,
    call: &Call,
) -> impl Future<Output = Result<Conversation, ApiError>> + use<'a> {
    // A call is not `Sync`, so the future must not borrow it.
    let (name, path, query) = (call.name.clone(), path(call), call.query.clone());
    async move {
        let (found, path) = (find_container(backend, &name).await?, path?);
        // This path exists only for a directory, or a symlink to one.
        let directory = format!("{path}/.");
        if let Err(error) = file(backend, &found, &name, &directory).await {
            if error.status != StatusCode::NOT_FOUND {
                return Err(error);
            }
            file(backend, &found, &name, &path).await?;
            return Err(ApiError::bad_request(format!("extraction point {path} is not a directory")));
        }
        let request = CopyInRequest {
            path: directory,
            as_container_user: query.flag("copyUIDGID"),
            replace_types: !query.flag("noOverwriteDirNonDir"),
        };
        open(backend, &found, Action::CopyIn(request)).await
    }
}

/// Gives a failed extraction Docker's status code.
fn extraction_error(refused: ContainerRefusal) -> ApiError {
    if refused.read_only {
        let message = format!("container rootfs or mounted volume is marked read-only: {}", refused.reason);
        return ApiError::new(StatusCode::FORBIDDEN, message);
    }
    ApiError::internal(refused.reason)
}

async fn open(
    backend: &Backend,
    found: &ResolvedContainer,
    action: Action,
) -> Result<Conversation, ApiError> {
    conversation::open(backend, found, action).await.map_err(documented)
}

async fn heard(conversation: &mut Conversation) -> Result<Option<Kind>, ApiError> {
    conversation::first(conversation).await.map_err(documented)
}

/// The same with a status that docker's description has here: it knows no conflicts, as its containers need not run.
fn documented(refusal: ApiError) -> ApiError {
    match refusal.status {
        StatusCode::CONFLICT => ApiError::bad_request(refusal.message),
        _ => refusal,
    }
}

/// Sends an archive on; returns only if it breaks off.
async fn send_on(
    pieces: &mut (impl Stream<Item = Result<Bytes, BoxError>> + Unpin),
    inputs: mpsc::Sender<ContainerInput>,
) -> ApiError {
    let say = async |kind| {
        // Fails only if the conversation is over, which is heard as well.
        let _ = inputs.send(ContainerInput { kind: Some(kind) }).await;
    };
    while let Some(piece) = pieces.next().await {
        match piece {
            Ok(piece) => {
                for part in piece.chunks(PIECE) {
                    say(container_input::Kind::Stdin(part.to_vec())).await;
                }
            }
            Err(error) => return ApiError::bad_request(format!("incomplete archive: {error}")),
        }
    }
    say(container_input::Kind::StdinEnd(StdinEnd {})).await;
    pending().await
}

fn path(call: &Call) -> Result<String, ApiError> {
    let path = call.query.get("path").filter(|path| !path.is_empty());
    let path = path.ok_or_else(|| ApiError::bad_request("bad parameter: path: add ?path=PATH"))?;
    Ok(format!("/{}", path.trim_start_matches('/')))
}

async fn file(
    backend: &Backend,
    found: &ResolvedContainer,
    name: &str,
    path: &str,
) -> Result<FoundFile, ApiError> {
    let look = Action::Look(LookRequest { path: path.to_owned() });
    match heard(&mut open(backend, found, look).await?).await? {
        Some(Kind::File(file)) if file.mode != 0 => Ok(file),
        Some(Kind::File(_)) => Err(ApiError::new(
            StatusCode::NOT_FOUND,
            format!("Could not find the file {path} in container {name}"),
        )),
        _ => Err(ApiError::internal("the container's node returned no file information")),
    }
}

fn with_stat(mut answer: ApiResponse, path: &str, file: &FoundFile) -> Result<ApiResponse, ApiError> {
    let stat = HeaderValue::try_from(path_stat(base(path), file));
    answer.0.headers_mut().insert(PATH_STAT, stat.map_err(|error| ApiError::internal(error.to_string()))?);
    Ok(answer)
}
