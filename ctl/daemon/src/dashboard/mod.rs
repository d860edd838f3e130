//! Hosting of the dashboard. The pages come from a handler that the binary supplies.
//!
//! ```text
//! proxy --dashboard.sock--> a worker's daemon --tunnel--.
//! proxy --dashboard.sock--------------------------------+-> a manager's daemon --> handler --as the user--> auth layer
//! ```

mod access;
mod site;
pub(crate) mod tunnel;

pub use access::DashboardAccess;

use crate::{node::Node, registry::server::linger};
use futures::future::BoxFuture;
use manager::Manager;
use site::Site;
use std::sync::Arc;
use tokio::{
    io::{AsyncWriteExt, DuplexStream, copy, duplex, sink, split},
    net::UnixStream,
    sync::mpsc,
    task::JoinSet,
};
use tonic::Status;
use tracing::warn;
use tunnel::Dialer;

/// The maximum number of connections from this node's proxies, and of tunnels to this manager. Further ones are closed.
const CONNECTIONS_MAX: usize = 512;

/// The capacity of an in-memory pipe, and the maximum size of a chunk in a tunnel.
const BUFFER_BYTES: usize = 32 << 10;

/// Serves one HTTP/1.1 connection of an edge proxy, until it is closed.
pub type DashboardHandler =
    Arc<dyn Fn(DuplexStream, DashboardAccess) -> BoxFuture<'static, ()> + Send + Sync>;

/// A connection to this manager's handler.
struct Connection {
    stream: DuplexStream,
    /// Completes when the connection must be closed, because the site has changed or the manager has stopped.
    outdated: BoxFuture<'static, ()>,
}

impl Connection {
    /// Copies in both directions until a source ends or the connection is outdated.
    async fn carry(self, proxy: &mut UnixStream) {
        let (mut requests, mut to_proxy) = proxy.split();
        let (mut responses, mut to_handler) = split(self.stream);
        let receive = async {
            // The handler may respond to an oversized request, and close, before it has read all of it.
            let _ = copy(&mut requests, &mut to_handler).await;
            copy(&mut requests, &mut sink()).await
        };
        // Each arm ends the connection.
        tokio::select! {
            _ = receive => {}
            _ = copy(&mut responses, &mut to_proxy) => {}
            () = self.outdated => {}
        }
    }
}

/// Serves the connections of this node's proxies.
pub(crate) async fn serve(mut incoming: mpsc::Receiver<UnixStream>, node: Node, handler: DashboardHandler) {
    let (mut connections, dialer) = (JoinSet::new(), Arc::new(Dialer::default()));
    while let Some(stream) = incoming.recv().await {
        while connections.try_join_next().is_some() {}
        if connections.len() < CONNECTIONS_MAX {
            connections.spawn(forward(stream, node.clone(), handler.clone(), dialer.clone()));
        } else {
            warn!(limit = CONNECTIONS_MAX, "too many dashboard connections");
        }
    }
}

/// Connects a proxy to this node's handler, or else to that of another manager.
async fn forward(mut proxy: UnixStream, node: Node, handler: DashboardHandler, dialer: Arc<Dialer>) {
    match connect(&node, &handler) {
        Ok(connection) => connection.carry(&mut proxy).await,
        Err(_) => match dialer.open(&node).await {
            Ok(tunnel) => tunnel.carry(&mut proxy).await,
            Err(status) => warn!(error = status.message(), "cannot reach the dashboard on any manager"),
        },
    }
    if proxy.shutdown().await.is_ok() {
        linger(&mut proxy).await;
    }
}

/// Starts the handler for a new connection.
fn connect(node: &Node, handler: &DashboardHandler) -> Result<Connection, Status> {
    let manager = node.serving_manager()?;
    let Some(site) = Site::of(&manager.store().latest()) else {
        return Err(Status::unavailable("the dashboard is off: run `shoal swarm update --dashboard HOST`"));
    };
    let (stream, served) = duplex(BUFFER_BYTES);
    tokio::spawn(handler(served, DashboardAccess::new(node.clone(), site.clone())));
    Ok(Connection { stream, outdated: Box::pin(outdated(manager, site)) })
}

async fn outdated(manager: Arc<Manager>, site: Site) {
    let mut changes = manager.store().cluster_changes();
    let is_current = || Site::of(&manager.store().latest()).as_ref() == Some(&site);
    let changed = async { while is_current() && changes.changed().await.is_ok() {} };
    // Both arms only wait.
    tokio::select! {
        () = changed => {}
        _ = manager.failure() => {}
    }
}
