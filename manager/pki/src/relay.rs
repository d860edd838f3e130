//! Connections to the cluster port that another process serves, so that they outlive the daemon.
//!
//! One byte precedes the TLS handshake. The listener only peeks at it, and passes the socket on.

use crate::{
    identity::Identity,
    issue::node_name,
    material::Credentials,
    transport::{resolve, with_timeout},
};
use proto::model::NodeId;
use rustls::pki_types::ServerName;
use std::{
    io,
    time::{Duration, Instant, SystemTime},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// No TLS record and no HTTP request starts with it.
const PREAMBLE: u8 = 0x01;

/// Takes over an unauthenticated connection. It must not block.
pub type Handler = Box<dyn Fn(TcpStream) + Send + Sync>;
/// A mutually authenticated connection.
pub type Stream = TlsStream<TcpStream>;

pub(crate) async fn has_preamble(stream: &TcpStream) -> bool {
    let mut first = [0];
    stream.peek(&mut first).await.is_ok() && first == [PREAMBLE]
}

/// Connects to a node. Also returns the duration of the TCP handshake.
pub async fn dial(addr: &str, node: NodeId, credentials: &Credentials) -> io::Result<(Stream, Duration)> {
    let name = ServerName::try_from(node_name(node)).map_err(io::Error::other)?;
    let addrs = with_timeout(resolve(addr)).await?;
    let started = Instant::now();
    let mut stream = with_timeout(TcpStream::connect(addrs.as_slice())).await?;
    let round_trip = started.elapsed();
    stream.set_nodelay(true)?;
    stream.write_u8(PREAMBLE).await?;
    let stream = with_timeout(TlsConnector::from(credentials.client()).connect(name, stream)).await?;
    Ok((stream.into(), round_trip))
}

/// Authenticates the node at the other end of a connection that a [`Handler`] received.
pub async fn accept(mut stream: TcpStream, credentials: &Credentials) -> io::Result<(Stream, NodeId)> {
    with_timeout(stream.read_u8()).await?;
    let stream = with_timeout(TlsAcceptor::from(credentials.server()).accept(stream)).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    match certificate.map(|certificate| Identity::of_der(certificate)) {
        Some(Ok(Identity::Node(peer))) if peer.is_good_at(SystemTime::now()) => {
            Ok((stream.into(), peer.node))
        }
        _ => Err(io::Error::new(io::ErrorKind::PermissionDenied, "the peer has no valid node certificate")),
    }
}
