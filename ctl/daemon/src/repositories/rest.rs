//! Serves one connection of restic's REST protocol, version 2.

use super::{
    rules::{self, Action, Entry},
    service::Grant,
    store::{Store, StoreError},
};
use bytes::Bytes;
use futures::{FutureExt, stream};
use http::{
    HeaderValue, Request, Response, StatusCode,
    header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, RANGE},
};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::{
    body::{Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use proto::wire::RepositoryAccess;
use std::{error::Error, os::unix::fs::FileExt, sync::Arc};
use tokio::io::DuplexStream;
use tonic::{Status, body::Body};

/// The size of buffers, reads and messages.
pub(super) const CHUNK_BYTES: usize = 256 << 10;
const LISTING_TYPE: &str = "application/vnd.x.restic.rest.v2";

/// The source of a connection's access.
pub(super) enum Authority {
    /// The client is this node's own restic.
    Local(RepositoryAccess),
    Peer(Grant),
}

/// Serves requests until the client disconnects or one fails. A failure is returned instead of an HTTP error, which restic
/// would retry, and report without its cause.
pub(super) async fn serve(stream: DuplexStream, store: Store, authority: Authority) -> Result<(), Status> {
    let authority = Arc::new(authority);
    let service = service_fn(move |request| respond(request, store.clone(), authority.clone()).boxed());
    let served = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
    served.err().and_then(|error| error.source()?.downcast_ref::<Status>().cloned()).map_or(Ok(()), Err)
}

async fn respond(
    request: Request<Incoming>,
    store: Store,
    authority: Arc<Authority>,
) -> Result<Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let Some(action) = Action::parse(&head.method, head.uri.path()) else {
        return Ok(empty(StatusCode::BAD_REQUEST));
    };
    let access = match &*authority {
        Authority::Local(access) => *access,
        Authority::Peer(grant) => grant.access().await?,
    };
    if !action.is_allowed(access) {
        return Err(Status::permission_denied(format!(
            "this operation may not {} {}",
            head.method,
            head.uri.path()
        )));
    }
    match action {
        Action::Create => blocking(move || store.create()).await.map(|()| empty(StatusCode::OK)),
        Action::Delete(entry) => blocking(move || store.remove(&entry)).await.map(|()| empty(StatusCode::OK)),
        Action::List(kind) => list(store, kind).await,
        Action::Read(entry) => read(store, entry, head.headers.get(RANGE)).await,
        Action::Write(entry) => write(store, entry, body, access).await,
    }
}

async fn list(store: Store, kind: &'static str) -> Result<Response<Body>, Status> {
    let files = blocking(move || store.list(kind)).await?;
    let json = serde_json::to_vec(&files).expect("strings and integers are serializable");
    let mut response = Response::new(Body::new(Full::new(Bytes::from(json))));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(LISTING_TYPE));
    Ok(response)
}

async fn read(store: Store, entry: Entry, range: Option<&HeaderValue>) -> Result<Response<Body>, Status> {
    let path = entry.path();
    let Some((file, size)) = blocking(move || store.open(&entry)).await? else {
        return Ok(empty(StatusCode::NOT_FOUND));
    };
    let (mut response, mut selected) = (Response::builder(), 0..size);
    if let Some(header) = range.filter(|header| *header != "bytes=0-") {
        let Some(range) = rules::range(header.to_str().unwrap_or_default(), size) else {
            // restic only asks for ranges that its index lists.
            return Err(Status::data_loss(format!(
                "the repository is damaged ({path} is truncated): use another copy"
            )));
        };
        response = response
            .status(StatusCode::PARTIAL_CONTENT)
            .header(CONTENT_RANGE, format!("bytes {}-{}/{size}", range.start, range.end - 1));
        selected = range;
    }
    let (start, end) = (selected.start, selected.end);
    let chunks = stream::try_unfold((file, start), move |(file, offset)| {
        blocking(move || {
            let length = (end - offset).min(CHUNK_BYTES as u64);
            let mut data = vec![0; length as usize];
            file.read_exact_at(&mut data, offset)?;
            Ok((length > 0).then(|| (Frame::data(Bytes::from(data)), (file, offset + length))))
        })
    });
    let body = Body::new(StreamBody::new(chunks));
    Ok(response.header(CONTENT_LENGTH, end - start).body(body).expect("the headers are valid"))
}

async fn write(
    store: Store,
    entry: Entry,
    mut body: Incoming,
    access: RepositoryAccess,
) -> Result<Response<Body>, Status> {
    let shared = store.clone();
    let mut upload = blocking(move || shared.start_upload()).await?;
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else { return Ok(empty(StatusCode::BAD_REQUEST)) };
        let (data, store) = (frame.into_data().unwrap_or_default(), store.clone());
        upload = blocking(move || {
            // Pruning has to write before it frees space.
            if access != RepositoryAccess::Full {
                store.check_space(data.len() as u64)?;
            }
            upload.write(&data).map(|()| upload)
        })
        .await?;
    }
    blocking(move || store.commit(upload, &entry)).await.map(|()| empty(StatusCode::OK))
}

fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// Runs disk I/O on a blocking thread, and keeps the code of its error.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Status> {
    Ok(proto::blocking(work).await?)
}
