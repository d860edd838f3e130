//! In-process RPCs to this node's manager.

use super::Node;
use http::{Request, Uri};
use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use manager::{
    Manager,
    caller::{Caller, CallerKind},
};
use std::{convert::Infallible, future::ready, sync::Arc};
use tokio::io::{AsyncRead, AsyncWrite, duplex};
use tonic::{
    Status,
    body::Body,
    transport::{Channel, Endpoint},
};
use tracing::debug;

const BUFFER_BYTES: usize = 32 << 10;

impl Node {
    /// Returns the manager if it can serve RPCs.
    pub(crate) fn serving_manager(&self) -> Result<Arc<Manager>, Status> {
        let manager = self.answering_manager().filter(|manager| !manager.has_failed());
        manager.ok_or_else(|| Status::unavailable("this node's manager is not running: try again"))
    }

    /// Returns a channel whose RPCs pass the auth layer as `caller`. Only root is exempt from rate limits.
    pub(crate) fn manager_channel(&self, caller: Caller) -> Channel {
        let node = self.clone();
        let connector = tower::service_fn(move |_: Uri| {
            let (stream, served) = duplex(BUFFER_BYTES);
            tokio::spawn(node.clone().serve_as(caller, served));
            ready(Ok::<_, Infallible>(TokioIo::new(stream)))
        });
        Endpoint::from_static("http://manager").connect_with_connector_lazy(connector)
    }

    /// Serves the RPCs of one HTTP/2 connection as `caller`.
    pub(crate) async fn serve_as(
        self,
        caller: Caller,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) {
        let service = service_fn(move |request: Request<Incoming>| {
            let request = request.map(Body::new);
            let call = self.serving_manager().map(|manager| match caller.kind {
                CallerKind::Local => manager.gate().call_as(caller, request),
                _ => manager.network_gate().call_as(caller, request),
            });
            async move {
                Ok::<_, Infallible>(match call {
                    Ok(call) => call.await,
                    Err(status) => status.into_http(),
                })
            }
        });
        let connection =
            http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service);
        if let Err(error) = connection.await {
            debug!(%error, "an in-process channel failed");
        }
    }
}
