//! The HTTP endpoints for builds.

use super::{
    grpc,
    inputs::{EVENTS_QUEUED, Inputs},
    session::{self, SessionHeaders},
};
use crate::{ApiError, ApiResponse, Backend, BoxError, Call, system::now_ms};
use bytes::Bytes;
use docker_core::{
    build::{BuildSpec, prune, query, query::ProgressFormat, text_log::TextLog},
    registry_auth,
};
use futures::{StreamExt, TryStreamExt};
use http::{HeaderMap, StatusCode, header};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use proto::wire::RegistryLogin;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tracing::debug;

/// The content types that a web page may send to another origin without its consent.
const FORM_TYPES: [&str; 4] = ["", "text/plain", "application/x-www-form-urlencoded", "multipart/form-data"];

/// `POST /build`. The build is canceled when the client disconnects.
pub async fn build(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (spec, format, logins) = match read_request(&call) {
        Ok(request) => request,
        Err(error) => {
            call.discard().await;
            return Err(error);
        }
    };
    let (builds, canceled) = (backend.builds.clone(), CancellationToken::new());
    let registration = match call.query.get("buildid") {
        Some(id) => Some(builds.shared.cancelable.insert(&builds.owner, id, canceled.clone())?),
        None => None,
    };
    let body = call.into_pieces().map_err(|error| error.to_string()).boxed();
    let inputs = Inputs::receive(builds, spec, Some(body), logins).await?;
    let (lines, response) = mpsc::channel(EVENTS_QUEUED);
    let backend = backend.clone();
    tokio::spawn(async move {
        let _registration = registration;
        tokio::select! {
            () = run(&backend, inputs, format, &lines) => {}
            () = lines.closed() => {}
            () = canceled.cancelled() => send(&lines, TextLog::new(format).fail("the build was canceled")).await,
        }
    });
    Ok(ApiResponse::stream("application/json", ReceiverStream::new(response).map(Ok::<Bytes, BoxError>)))
}

fn read_request(call: &Call) -> Result<(BuildSpec, ProgressFormat, Vec<RegistryLogin>), ApiError> {
    if is_from_web_page(&call.headers) {
        return Err(ApiError::bad_request(
            "a request with an Origin header must have the Content-Type application/x-tar",
        ));
    }
    let (spec, format) = query::read(&call.query).map_err(|error| ApiError::bad_request(error.0))?;
    let config = call.headers.get("x-registry-config").map_or("", |value| value.to_str().unwrap_or("?"));
    let logins = registry_auth::logins(config).map_err(|error| ApiError::bad_request(error.to_string()))?;
    Ok((spec, format, logins))
}

/// Whether any web page could have sent this request to a port on the browser's host.
fn is_from_web_page(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = content_type.unwrap_or_default().split(';').next().unwrap_or_default().trim();
    headers.contains_key(header::ORIGIN)
        && FORM_TYPES.iter().any(|form| form.eq_ignore_ascii_case(media_type))
}

async fn run(backend: &Backend, inputs: Inputs, format: ProgressFormat, lines: &mpsc::Sender<Bytes>) {
    let mut log = TextLog::new(format);
    let (events, mut received) = mpsc::channel(EVENTS_QUEUED);
    let forward = async {
        while let Some(event) = received.recv().await {
            send(lines, log.update(event, now_ms())).await;
        }
    };
    let (result, ()) = tokio::join!(inputs.build(backend, events), forward);
    let last = match result {
        Ok(built) => log.succeed(&built),
        Err(status) => log.fail(status.message()),
    };
    send(lines, last).await;
}

/// Sends each object as a chunk of its own, because some clients parse the response chunk by chunk.
async fn send(lines: &mpsc::Sender<Bytes>, objects: Vec<Value>) {
    for object in objects {
        // The caller notices a client that has disconnected.
        let _ = lines.send(Bytes::from(format!("{object}\r\n"))).await;
    }
}

/// `POST /build/cancel`. As in Docker, a build that has already ended is no error.
pub fn cancel(backend: &Backend, call: &Call) -> Result<ApiResponse, ApiError> {
    let id = call
        .query
        .get("id")
        .ok_or_else(|| ApiError::bad_request("no build ID: add ?id= with the build's buildid"))?;
    if let Some(build) = backend.builds.shared.cancelable.get(&backend.builds.owner, id) {
        build.cancel();
    }
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// `POST /build/prune`.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = prune::from_query(&call.query, now_ms()).map_err(|error| ApiError::bad_request(error.0))?;
    let removed = backend.builder().prune_build_cache(request).await?.into_inner().removed;
    let ids: Vec<&str> = removed.iter().map(|record| record.id.as_str()).collect();
    let bytes: u64 = removed.iter().map(|record| record.size_bytes).sum();
    Ok(ApiResponse::ok(&json!({"CachesDeleted": ids, "SpaceReclaimed": bytes})))
}

/// `POST /session`: upgrades to HTTP/2, with the client as the server.
pub fn session(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let (upgrade, response) = upgrade(&mut call)?;
    let (builds, headers) = (backend.builds.clone(), SessionHeaders::read(&call.headers)?);
    tokio::spawn(async move {
        match upgrade.await {
            Ok(connection) => session::serve(builds, headers, TokioIo::new(connection)).await,
            Err(error) => debug!(%error, "client did not complete the connection upgrade"),
        }
    });
    Ok(response)
}

/// `POST /grpc`: upgrades to HTTP/2, and serves BuildKit's services.
pub fn grpc(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let (upgrade, response) = upgrade(&mut call)?;
    let backend = backend.clone();
    tokio::spawn(async move {
        match upgrade.await {
            Ok(connection) => grpc::serve(backend, connection).await,
            Err(error) => debug!(%error, "client did not complete the connection upgrade"),
        }
    });
    Ok(response)
}

fn upgrade(call: &mut Call) -> Result<(OnUpgrade, ApiResponse), ApiError> {
    let is_h2c = call.headers.get(header::UPGRADE).is_some_and(|protocol| protocol == "h2c");
    let upgrade = call.upgrade.take().filter(|_| is_h2c);
    let upgrade = upgrade
        .ok_or_else(|| ApiError::bad_request(format!("{} needs the header `Upgrade: h2c`", call.row.path)))?;
    let response = ApiResponse::empty(StatusCode::SWITCHING_PROTOCOLS);
    Ok((upgrade, response.with_header("connection", "Upgrade").with_header("upgrade", "h2c")))
}
