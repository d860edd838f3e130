//! The manager's gRPC server on its TLS listener.

use crate::{consensus::FailureDetector, rpc::auth_layer::NetworkAuthLayer};
use futures::TryStreamExt;
use pki::{Credentials, Identity, NodeIdentity};
use proto::model::Role;
use std::time::Duration;
use tokio::{net::TcpListener, sync::oneshot};
use tokio_util::sync::CancellationToken;
use tonic::{service::Routes, transport::Server};
use tracing::warn;

/// Interval of the HTTP/2 pings that detect dead connections. Missed heartbeats detect a partitioned node much earlier.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);
/// A connection is closed if a ping is unanswered for this long.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Concurrent RPCs on one connection. A follower forwards all its RPCs over one, including the long-lived sessions of
/// tens of thousands of nodes.
const STREAMS_MAX: u32 = 100_000;

/// Serves RPCs until the sender of `stopped` is dropped, and waits for those in flight. Dropping the future closes their connections.
pub(super) async fn serve(
    listener: TcpListener,
    credentials: Credentials,
    auth: NetworkAuthLayer,
    failure_detector: FailureDetector,
    stopped: oneshot::Receiver<()>,
) {
    // The auth layer owns the services, so the server's own routes are empty.
    let layer = tower::layer::layer_fn(move |_: Routes| auth.clone());
    // tonic serves each connection in a task of its own, which would keep forwarding sessions after a demotion.
    let aborted = CancellationToken::new();
    let _aborts_with_the_future = aborted.clone().drop_guard();
    let connections = pki::incoming(listener, credentials)
        .map_ok(move |connection| connection.until(aborted.clone().cancelled_owned()));
    let incoming = connections.map_ok(|connection| match connection.peer().identity {
        Some(Identity::Node(NodeIdentity { node, role: Role::Manager, .. })) => {
            connection.keeping(failure_detector.called_by(node))
        }
        _ => connection,
    });
    let served = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE_PERIOD))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(pki::STREAM_WINDOW)
        .initial_connection_window_size(pki::CONNECTION_WINDOW)
        .layer(layer)
        .add_routes(Routes::default())
        .serve_with_incoming_shutdown(incoming, async {
            // The sender never sends: dropping it is the signal.
            let _ = stopped.await;
        })
        .await;
    if let Err(error) = served {
        warn!(%error, "the manager's listener failed");
    }
}
