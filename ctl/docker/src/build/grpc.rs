//! Routes requests to BuildKit's gRPC services.

use super::{control, gateway};
use crate::Backend;
use futures::{Stream, TryFutureExt, future::BoxFuture};
use hyper::{body::Incoming, server::conn::http2, upgrade::Upgraded};
use hyper_util::rt::TokioExecutor;
use prost::Message;
use std::convert::Infallible;
use tonic::{Request, Response, Status, Streaming, body::Body, server::Grpc};
use tonic_prost::ProstCodec;
use tower::service_fn;
use tracing::debug;

/// The path prefixes of the services that BuildKit's clients call.
const PACKAGES: [&str; 3] = ["/moby.", "/containerd.", "/opentelemetry."];

type Reply = BoxFuture<'static, http::Response<Body>>;

/// Whether an HTTP/2 request is for BuildKit rather than for the daemon's own API.
pub fn is_buildkit(path: &str) -> bool {
    PACKAGES.iter().any(|package| path.starts_with(package))
}

/// Serves a connection that `POST /grpc` has upgraded.
pub async fn serve(backend: Backend, connection: Upgraded) {
    let service = hyper::service::service_fn(move |request: http::Request<Incoming>| {
        let reply = match backend.builds.count_request() {
            Ok(()) => route(backend.clone(), request.map(Body::new)),
            Err(error) => reject(Status::resource_exhausted(error.to_string())),
        };
        async move { Ok::<_, Infallible>(reply.await) }
    });
    let serving = http2::Builder::new(TokioExecutor::new()).serve_connection(connection, service);
    if let Err(error) = serving.await {
        debug!(%error, "BuildKit connection failed");
    }
}

/// Serves one request.
pub fn route(backend: Backend, request: http::Request<Body>) -> Reply {
    let path = request.uri().path().to_owned();
    match path.strip_prefix("/moby.buildkit.v1.").unwrap_or_default() {
        "Control/ListWorkers" => unary(backend, request, control::list_workers),
        "Control/Solve" => unary(backend, request, control::solve),
        "Control/Status" => server_streaming(backend, request, control::status),
        "Control/Session" => streaming(backend, request, control::session),
        "Control/DiskUsage" => unary(backend, request, control::disk_usage),
        "Control/Prune" => server_streaming(backend, request, control::prune),
        "frontend.LLBBridge/Ping" => unary(backend, request, gateway::ping),
        "frontend.LLBBridge/Solve" => unary(backend, request, gateway::solve),
        "frontend.LLBBridge/Evaluate" => unary(backend, request, gateway::evaluate),
        "frontend.LLBBridge/Return" => unary(backend, request, gateway::finish),
        _ => reject(Status::unimplemented(format!(
            "{path} is not supported by Shoal, which builds only Dockerfiles"
        ))),
    }
}

fn reject(status: Status) -> Reply {
    Box::pin(std::future::ready(status.into_http()))
}

fn unary<Q, R, F>(
    backend: Backend,
    request: http::Request<Body>,
    handler: fn(Backend, Request<Q>) -> F,
) -> Reply
where
    Q: Message + Default + 'static,
    R: Message + 'static,
    F: Future<Output = Result<R, Status>> + Send + 'static,
{
    let service =
        service_fn(move |request: Request<Q>| handler(backend.clone(), request).map_ok(Response::new));
    Box::pin(async move { Grpc::new(ProstCodec::<R, Q>::default()).unary(service, request).await })
}

fn server_streaming<Q, R, S, F>(
    backend: Backend,
    request: http::Request<Body>,
    handler: fn(Backend, Request<Q>) -> F,
) -> Reply
where
    Q: Message + Default + 'static,
    R: Message + 'static,
    S: Stream<Item = Result<R, Status>> + Send + 'static,
    F: Future<Output = Result<S, Status>> + Send + 'static,
{
    let service =
        service_fn(move |request: Request<Q>| handler(backend.clone(), request).map_ok(Response::new));
    Box::pin(async move { Grpc::new(ProstCodec::<R, Q>::default()).server_streaming(service, request).await })
}

fn streaming<M, S, F>(
    backend: Backend,
    request: http::Request<Body>,
    handler: fn(Backend, Request<Streaming<M>>) -> F,
) -> Reply
where
    M: Message + Default + 'static,
    S: Stream<Item = Result<M, Status>> + Send + 'static,
    F: Future<Output = Result<S, Status>> + Send + 'static,
{
    let service = service_fn(move |request: Request<Streaming<M>>| {
        handler(backend.clone(), request).map_ok(Response::new)
    });
    Box::pin(async move { Grpc::new(ProstCodec::<M, M>::default()).streaming(service, request).await })
}
