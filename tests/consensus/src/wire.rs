//! How managers reach each other here: the same HTTP/2 as anywhere, over turmoil's connections and without TLS, which draws
//! random bytes of its own.

use hyper_util::rt::TokioIo;
use manager::{
    caller::{Caller, CallerKind},
    consensus::{
        Call, FailureDetector,
        raft::{Dial, Member, RaftId, RaftService},
    },
};
use pki::transport::{DialError, endpoint};
use proto::{
    model::{NodeId, Role, Timestamp},
    wire::raft_server::RaftServer,
};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::{
    Request, Status,
    body::Body,
    codegen::http,
    service::interceptor::InterceptedService,
    transport::{Channel, Server, Uri, server::Connected},
};
use tower::util::MapRequestLayer;
use turmoil::net::{TcpListener, TcpStream};

const PORT: u16 = 2377;
/// As `manager::manager::listener` has it.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(2);
const KEEPALIVE_TIME_MAX: Duration = Duration::from_secs(3);
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

/// A manager's address; its last number is the manager's.
pub fn ip_of(id: RaftId) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(id).expect("there are few managers")).into()
}

/// The node that has an address.
fn node_at(ip: IpAddr) -> NodeId {
    match ip {
        IpAddr::V4(ip) => NodeId::from_bits(ip.octets()[3].into()),
        IpAddr::V6(_) => NodeId::from_bits(0),
    }
}

/// A manager as the group names it.
pub fn member(id: RaftId) -> Member {
    let ip = ip_of(id);
    Member { node: node_at(ip), addr: SocketAddr::new(ip, PORT).to_string() }
}

/// The way to the others.
pub struct Plain;

impl Dial for Plain {
    fn channel(&self, member: &Member) -> Result<Channel, DialError> {
        let refuse = || DialError::Address { addr: member.addr.clone() };
        let addr: SocketAddr = member.addr.parse().map_err(|_| refuse())?;
        let uri: Uri = format!("http://{addr}").parse().map_err(|_| refuse())?;
        let connect = tower::service_fn(move |_: Uri| async move {
            let connected = tokio::time::timeout(CONNECT_TIME_MAX, TcpStream::connect(addr)).await;
            connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map(TokioIo::new)
        });
        Ok(endpoint(uri).connect_with_connector_lazy(connect))
    }
}

/// Answers the others until the process ends, and counts the pieces of snapshots that they send.
pub async fn serve(
    service: RaftServer<RaftService>,
    signs: FailureDetector,
    pieces: Arc<AtomicU64>,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let incoming = futures::stream::unfold((listener, signs), |(listener, signs)| async move {
        let accepted = listener.accept().await.map(|(stream, peer)| {
            let _call = signs.called_by(node_at(peer.ip()));
            Accepted { stream, peer, _call }
        });
        Some((accepted, (listener, signs)))
    });
    let count = MapRequestLayer::new(move |request: http::Request<Body>| {
        let is_piece = request.uri().path().ends_with("/InstallSnapshot");
        pieces.fetch_add(is_piece.into(), Ordering::Relaxed);
        request
    });
    let served = Server::builder()
        .layer(count)
        .http2_keepalive_interval(Some(KEEPALIVE_PERIOD))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIME_MAX))
        .add_service(InterceptedService::new(service, introduce))
        .serve_with_incoming(incoming)
        .await;
    Ok(served?)
}

/// Says who calls, as the gate does by certificates.
fn introduce(mut request: Request<()>) -> Result<Request<()>, Status> {
    let peer = request.extensions().get::<SocketAddr>().copied();
    let addr = peer.map(|peer| peer.ip()).ok_or_else(|| Status::internal("a call from nowhere"))?;
    let (node, issued) = (node_at(addr), Timestamp(i64::MAX));
    let kind = CallerKind::Node { node, role: Role::Manager, issued, is_late: false };
    request.extensions_mut().insert(Caller { kind, addr: Some(addr) });
    Ok(request)
}

/// A connection that was taken.
struct Accepted {
    stream: TcpStream,
    peer: SocketAddr,
    _call: Call,
}

impl Connected for Accepted {
    type ConnectInfo = SocketAddr;

    fn connect_info(&self) -> SocketAddr {
        self.peer
    }
}

impl AsyncRead for Accepted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
