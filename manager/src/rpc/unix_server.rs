//! Serves RPCs on a Unix socket.
//!
//! What HTTP/2 takes for each of them is generic code, which is compiled where somebody asks for it. There may be thousands of calls a
//! second, and the daemon is built small: so it asks here.

use futures::{StreamExt, future::BoxFuture};
use http::{Request, Response};
use proto::h2_coalesce::CoalescingStream;
use std::convert::Infallible;
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::{
    body::Body,
    service::Routes,
    transport::{self, Server},
};
use tower::util::BoxCloneSyncService;

/// What answers them.
pub type Answering = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// Answers until `stop` is done.
pub fn serve(
    listener: UnixListener,
    answering: Answering,
    stop: BoxFuture<'_, ()>,
) -> BoxFuture<'_, Result<(), transport::Error>> {
    let incoming = UnixListenerStream::new(listener).map(|stream| stream.map(CoalescingStream::new));
    // The server wants routes of its own, which the service then takes the place of.
    let layer = tower::layer::layer_fn(move |_: Routes| answering.clone());
    let router = Server::builder().layer(layer).add_routes(Routes::default());
    Box::pin(router.serve_with_incoming_shutdown(incoming, stop))
}
