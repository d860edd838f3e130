//! Carries a proxy's connection to a manager, as an RPC over mutual TLS on the cluster port.

use super::{BUFFER_BYTES, CONNECTIONS_MAX, Connection, DashboardHandler, connect};
use crate::node::Node;
use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use manager::caller::caller_node;
use manager_core::state::{State, derived::edge_service::edge_service};
use pki::Peer;
use proto::{
    model::{NodeId, SlotKey},
    wire::{
        TunnelChunk,
        dashboard_relay_client::DashboardRelayClient,
        dashboard_relay_server::{DashboardRelay, DashboardRelayServer},
    },
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split},
    sync::{Semaphore, mpsc},
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming, transport::Channel};

/// The time after which the next manager is tried.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// One end of a tunnel.
pub(super) struct Tunnel {
    inbound: Streaming<TunnelChunk>,
    outbound: mpsc::Sender<TunnelChunk>,
}

/// Opens tunnels. They do not use the agent's connection, so that traffic from the internet cannot delay heartbeats.
#[derive(Default)]
pub(super) struct Dialer {
    /// The address of the manager that accepted the last tunnel, and the channel to it.
    last: Mutex<Option<(String, Channel)>>,
}

/// A manager's side of tunnels.
pub(crate) struct RelayService {
    node: Node,
    handler: DashboardHandler,
    permits: Arc<Semaphore>,
}

impl Tunnel {
    async fn open(channel: Channel) -> Result<Self, Status> {
        let (outbound, chunks) = mpsc::channel(1);
        let mut client = DashboardRelayClient::new(channel);
        let opened = timeout(OPEN_TIMEOUT, client.tunnel(ReceiverStream::new(chunks))).await;
        let response =
            opened.map_err(|_| Status::unavailable(format!("no response within {OPEN_TIMEOUT:?}")))??;
        Ok(Self { inbound: response.into_inner(), outbound })
    }

    /// Copies in both directions until a source ends. A failed write ends nothing, because a response may still be on its way.
    pub(super) async fn carry(self, stream: impl AsyncRead + AsyncWrite) {
        let (Self { mut inbound, outbound }, (mut reader, mut writer)) = (self, split(stream));
        let receive = async {
            while let Ok(Some(chunk)) = inbound.message().await {
                let _ = writer.write_all(&chunk.data).await;
            }
        };
        let send = async {
            let mut buffer = vec![0; BUFFER_BYTES];
            while let Ok(count @ 1..) = reader.read(&mut buffer).await {
                let _ = outbound.send(TunnelChunk { data: Bytes::copy_from_slice(&buffer[..count]) }).await;
            }
        };
        // Either arm ends the connection.
        tokio::select! {
            () = receive => {}
            () = send => {}
        }
    }
}

impl Dialer {
    /// Opens a tunnel to the manager that was used last, or else to the first that accepts one.
    pub(super) async fn open(&self, node: &Node) -> Result<Tunnel, Status> {
        let parts =
            node.active_parts().ok_or_else(|| Status::unavailable("this node is not active in a cluster"))?;
        let mut addrs = parts.managers.addrs();
        let last = self.last().clone().filter(|(addr, _)| addrs.contains(addr));
        if let Some((addr, channel)) = last {
            match Tunnel::open(channel).await {
                Ok(tunnel) => return Ok(tunnel),
                // It is tried again at the end, because the channel's credentials may be outdated.
                Err(_) => addrs.sort_by_key(|other| *other == addr),
            }
        }
        let mut failures = Vec::new();
        for addr in addrs {
            let channel = pki::channel(&addr, Peer::AnyManager, &parts.credentials)
                .map_err(|error| Status::internal(error.to_string()))?;
            match Tunnel::open(channel.clone()).await {
                Ok(tunnel) => {
                    *self.last() = Some((addr, channel));
                    return Ok(tunnel);
                }
                Err(status) => failures.push(format!("{addr}: {}", status.message())),
            }
        }
        Err(Status::unavailable(failures.join("; ")))
    }

    fn last(&self) -> MutexGuard<'_, Option<(String, Channel)>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RelayService {
    /// Returns the gRPC service.
    pub(crate) fn server(node: Node, handler: DashboardHandler) -> DashboardRelayServer<Self> {
        let service = Self { node, handler, permits: Arc::new(Semaphore::new(CONNECTIONS_MAX)) };
        DashboardRelayServer::new(service).max_decoding_message_size(2 * BUFFER_BYTES)
    }
}

#[proto::rpc_service]
impl DashboardRelay for RelayService {
    type TunnelStream = BoxStream<'static, Result<TunnelChunk, Status>>;

    async fn tunnel(
        &self,
        request: Request<Streaming<TunnelChunk>>,
    ) -> Result<Response<Self::TunnelStream>, Status> {
        check_proxy(&self.node.serving_manager()?.store().latest(), caller_node(&request)?)?;
        let permit = self.permits.clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "the limit of {CONNECTIONS_MAX} dashboard connections is reached"
            ))
        })?;
        let Connection { stream, outdated } = connect(&self.node, &self.handler)?;
        let (outbound, chunks) = mpsc::channel(1);
        let tunnel = Tunnel { inbound: request.into_inner(), outbound };
        tokio::spawn(async move {
            // Either arm ends the connection.
            tokio::select! {
                () = tunnel.carry(stream) => {}
                () = outdated => {}
            }
            drop(permit);
        });
        Ok(Response::new(ReceiverStream::new(chunks).map(Ok).boxed()))
    }
}

/// Checks that a node is a member and runs a proxy. One that is stopping still serves requests.
fn check_proxy(state: &State, node: NodeId) -> Result<(), Status> {
    if state.node(node).is_none() {
        return Err(Status::permission_denied(format!("node {node} is not part of this cluster")));
    }
    let mut tasks =
        edge_service(state).into_iter().flat_map(|edge| state.tasks_in(edge.id, SlotKey::Node(node)));
    if tasks.all(|task| task.status.state.is_terminal()) {
        return Err(Status::failed_precondition(format!("node {node} runs no edge proxy")));
    }
    Ok(())
}
