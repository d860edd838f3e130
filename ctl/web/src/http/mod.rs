//! The HTTP server.

pub mod assets;
mod form;
mod guard;
mod login;
pub mod response;
mod router;

use crate::{Cli, Hosting, Local, auth::Mode};
use futures::{FutureExt, future::BoxFuture};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::{convert::Infallible, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite, DuplexStream},
    net::TcpListener,
    task::JoinSet,
};
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

const ACCEPT_RETRY: Duration = Duration::from_millis(100);
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

pub type Request = hyper::Request<Incoming>;

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// The state that requests share.
#[derive(Clone)]
struct Server {
    mode: Mode,
    cli: Cli,
    terminals: TaskTracker,
}

/// Serves one connection of an edge proxy.
pub fn serve_hosted(io: DuplexStream, hosting: Arc<dyn Hosting>, cli: Cli) -> BoxFuture<'static, ()> {
    let server = Server { mode: Mode::Hosted(hosting), cli, terminals: TaskTracker::new() };
    // The proxy closes its idle connections.
    serve_connection(Box::new(io), server, None).boxed()
}

/// Serves a loopback port until `stop` completes, and then hangs up the open terminals.
pub fn serve_local(
    listener: TcpListener,
    local: Arc<Local>,
    cli: Cli,
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let server = Server { mode: Mode::Local(local.clone()), cli, terminals: TaskTracker::new() };
        tokio::select! {
            // Cancelling it closes the connections.
            () = accept(listener, &server) => {}
            () = stop => {}
        }
        local.end_sessions();
        server.terminals.close();
        server.terminals.wait().await;
    })
}

async fn accept(listener: TcpListener, server: &Server) {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await.and_then(|(stream, _)| stream.set_nodelay(true).map(|()| stream)) {
            Ok(stream) => {
                connections.spawn(serve_connection(Box::new(stream), server.clone(), Some(HEADER_TIMEOUT)));
            }
            Err(error) => {
                warn!(%error, "cannot accept a dashboard connection");
                tokio::time::sleep(ACCEPT_RETRY).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
}

async fn serve_connection(io: Box<dyn Io>, server: Server, header_timeout: Option<Duration>) {
    let service =
        service_fn(move |request| router::handle(server.clone(), request).map(Ok::<_, Infallible>).boxed());
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(header_timeout);
    if let Err(error) = builder.serve_connection(TokioIo::new(io), service).with_upgrades().await {
        debug!(%error, "dashboard connection failed");
    }
}
