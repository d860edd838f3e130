//! The server: connections, and what every answer has in common.

use crate::{
    ApiError, ApiResponse, Backend, Body, BoxError, Call,
    build::grpc,
    handlers,
    listener::{Caller, Listener},
    remote_clients::RemoteClients,
};
use bytes::Bytes;
use docker_core::version::ApiVersion;
use futures::stream;
use http::{HeaderValue, Request, Response, StatusCode, Version, header::CONTENT_LENGTH};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use std::{convert::Infallible, pin::pin, time::Duration};
use tokio::{sync::watch, task::JoinSet};
use tonic::Status;
use tower::Service;
use tracing::{debug, warn};

/// After a connection could not be taken: there may be too many open files for a moment.
const PAUSE: Duration = Duration::from_millis(100);
/// The body of a call that is read whole before it is looked at, in bytes.
const SMALL_BYTES: u64 = 64 << 10;

/// Answers on a socket until `stop` is done, then ends the calls under way.
pub async fn serve(listener: Listener, backend: Backend, stop: impl Future<Output = ()>) {
    let mut stop = pin!(stop);
    let (stopping, stopped) = watch::channel(());
    let guests = RemoteClients::default();
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = &mut stop => break,
            // Only forgets those that have ended.
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok(caller) => {
                    connections.spawn(answer_all(caller, backend.clone(), guests.clone(), stopped.clone()));
                }
                Err(error) => {
                    warn!(%error, "cannot accept Docker API connection");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
    drop(stopping);
    while connections.join_next().await.is_some() {}
}

async fn answer_all(
    caller: Caller,
    backend: Backend,
    guests: RemoteClients,
    mut stopped: watch::Receiver<()>,
) {
    let (stream, guest) = match guests.receive(caller).await {
        Ok(received) => received,
        Err(error) => return debug!(%error, "Docker API client rejected"),
    };
    let backend = match &guest {
        Some(guest) => backend.called_by(guest.clone(), guests.clone()),
        None => backend,
    };
    let service = service_fn(move |request| {
        let backend = backend.clone();
        let counted = guest.as_ref().map_or(Ok(()), |guest| guests.count(guest));
        async move {
            match (request.version(), counted) {
                (Version::HTTP_2, Ok(())) => answer_own(backend, request).await,
                (Version::HTTP_2, Err(error)) => {
                    Ok(Status::resource_exhausted(error.to_string()).into_http())
                }
                (_, Ok(())) => Ok(answer(&backend, request).await),
                (_, Err(error)) => {
                    let refusal = ApiError::new(StatusCode::TOO_MANY_REQUESTS, error.to_string());
                    Ok(with_engine(refusal.answer(), &backend.version))
                }
            }
        }
    });
    // A client that ends its side is gone, and whatever was made for it ends: logs are followed for as long as it listens.
    let server = auto::Builder::new(TokioExecutor::new());
    let mut connection = pin!(server.serve_connection_with_upgrades(TokioIo::new(stream), service));
    let ended = tokio::select! {
        ended = &mut connection => ended,
        _ = stopped.changed() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        debug!(%error, "Docker API connection failed");
    }
}

/// Serves an HTTP/2 request, for BuildKit's services or for the daemon's own API. Access to the Engine API includes both.
async fn answer_own(mut backend: Backend, request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
    let request = request.map(tonic::body::Body::new);
    let is_buildkit = grpc::is_buildkit(request.uri().path());
    let response =
        if is_buildkit { grpc::route(backend, request).await } else { backend.door.call(request).await? };
    Ok(response.map(|body| body.map_err(Into::into).boxed_unsync()))
}

/// Answers one request.
pub async fn answer<B>(backend: &Backend, request: Request<B>) -> Response<Body>
where
    B: hyper::body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let (method, path) = (request.method().clone(), request.uri().path().to_owned());
    let request = arrived(request.map(|body| body.map_err(Into::into).boxed_unsync())).await;
    let answered = match Call::read(request) {
        Ok(call) => handlers::answer(backend, call).await,
        Err(error) => Err(ApiError::from(error)),
    };
    let answer = answered.unwrap_or_else(|refusal| refusal.answer());
    debug!(%method, path, status = answer.0.status().as_u16(), "Docker API request served");
    with_engine(answer, &backend.version)
}

/// Reads a small body before anything is answered: a connection that is closed while some of it is unread may take the
/// answer along.
async fn arrived(request: Request<Body>) -> Request<Body> {
    let length = request.headers().get(CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    if !length.is_some_and(|length| (1..=SMALL_BYTES).contains(&length)) {
        return request;
    }
    let (parts, body) = request.into_parts();
    let body = match body.collect().await {
        Ok(whole) => Full::new(whole.to_bytes()).map_err(Into::into).boxed_unsync(),
        Err(broken) => StreamBody::new(stream::iter([Err(broken)])).boxed_unsync(),
    };
    Request::from_parts(parts, body)
}

/// Adds what clients look for in every answer.
fn with_engine(answer: ApiResponse, version: &str) -> Response<Body> {
    let mut response = answer.with_header("ostype", "linux").with_header("docker-experimental", "false").0;
    let texts =
        [("api-version", ApiVersion::NEWEST.to_string()), ("server", format!("Docker/{version} (linux)"))];
    for (name, text) in texts {
        if let Ok(value) = HeaderValue::try_from(text) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}
