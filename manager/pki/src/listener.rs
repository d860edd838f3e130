//! Accepting TLS connections, and who is at the other end.

use crate::{
    connection_limit::{ConnectionLimit, Permit, site},
    handshakes::Handshakes,
    identity::Identity,
    material::Credentials,
    relay,
};
use futures::{
    Stream, StreamExt,
    future::{AbortHandle, Abortable, BoxFuture, MaybeDone},
    stream::FuturesUnordered,
};
use proto::h2_coalesce::CoalescingStream;
use std::{
    any::Any,
    future::Future,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task,
    time::{Duration, SystemTime},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    time::Sleep,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tonic::transport::server::Connected;
use tracing::debug;

/// A caller who does not finish its handshake in this time is dropped.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a connection lasts whose caller does not come to be known: longer than the calls last that are open to everyone.
const STRANGER_TIME_MAX: Duration = Duration::from_secs(60);
/// How long a node has that connects with a certificate that has ended, or not begun, to get itself another one.
const LATE_TIME_MAX: Duration = Duration::from_secs(20);

/// Who is at the other end of a connection.
#[derive(Debug, Clone)]
pub struct PeerInfo {
    /// The address it calls from.
    pub addr: SocketAddr,
    /// What its certificate says; `None` if it showed none.
    pub identity: Option<Identity>,
    /// Whether it has shown otherwise who it is.
    pub known: Known,
}

/// Whether somebody without a certificate has come to be known, by a token. Clones are about the same connection.
#[derive(Debug, Clone, Default)]
pub struct Known(Arc<AtomicBool>);

impl Known {
    /// Notes that they are known: their connection stays for as long as they like.
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// An accepted connection.
pub struct Connection {
    stream: CoalescingStream<TlsStream<TcpStream>>,
    peer: PeerInfo,
    /// When a stranger is hung up on, or a node that showed a certificate that had ended: it has another one by now.
    ends: Option<Pin<Box<Sleep>>>,
    /// Nodes need none.
    _seat: Option<Permit>,
    _kept: Option<Box<dyn Any + Send>>,
    /// Reads fail once this has completed.
    closed: Option<MaybeDone<BoxFuture<'static, ()>>>,
}

impl Connection {
    /// Who is at the other end.
    pub fn peer(&self) -> &PeerInfo {
        &self.peer
    }

    /// Makes the connection fail when `closed` completes.
    #[must_use]
    pub fn until(mut self, closed: impl Future<Output = ()> + Send + 'static) -> Self {
        self.closed = Some(MaybeDone::Future(Box::pin(closed)));
        self
    }

    /// Keeps something for as long as the connection lasts.
    #[must_use]
    pub fn keeping(mut self, kept: impl Any + Send) -> Self {
        self._kept = Some(Box::new(kept));
        self
    }
}

/// What all connections of a listener have in common.
#[derive(Clone)]
struct House {
    credentials: Credentials,
    /// Apart from each other, so that strangers keep nobody out who has a certificate.
    people: ConnectionLimit,
    strangers: ConnectionLimit,
    stranger_time: Duration,
}

/// The connections that arrive at a listener, each once its handshake is done. It ends only with
/// the process: a failed accept or handshake concerns that one caller.
pub fn incoming(
    listener: TcpListener,
    credentials: Credentials,
) -> impl Stream<Item = io::Result<Connection>> {
    incoming_for(listener, credentials, STRANGER_TIME_MAX)
}

fn incoming_for(
    listener: TcpListener,
    credentials: Credentials,
    stranger_time: Duration,
) -> impl Stream<Item = io::Result<Connection>> {
    let house = House {
        credentials,
        people: ConnectionLimit::default(),
        strangers: ConnectionLimit::default(),
        stranger_time,
    };
    let state = (listener, house, Handshakes::default(), FuturesUnordered::new());
    futures::stream::unfold(state, |(listener, house, mut handshakes, mut under_way)| async move {
        loop {
            tokio::select! {
                // Cancel safe: a connection that was not yet accepted stays in the kernel's queue.
                accepted = listener.accept() => match accepted {
                    Ok((stream, addr)) => {
                        // A dual-stack socket reports IPv4 peers as mapped IPv6 addresses.
                        let addr = SocketAddr::new(addr.ip().to_canonical(), addr.port());
                        let (handle, ended) = AbortHandle::new_pair();
                        let number = handshakes.begin(site(addr.ip()), handle);
                        let handshake = Abortable::new(house.clone().receive(stream, addr), ended);
                        under_way.push(async move { (number, handshake.await.ok().flatten()) });
                    }
                    Err(error) => {
                        debug!(%error, "cannot accept a connection");
                        // Out of file descriptors, most likely: trying again at once would spin.
                        tokio::time::sleep(Duration::from_millis(50)).await;
                    }
                },
                // Cancel safe: the handshakes stay in the set.
                Some((number, done)) = under_way.next(), if !under_way.is_empty() => {
                    handshakes.end(number);
                    if let Some(connection) = done {
                        return Some((Ok(connection), (listener, house, handshakes, under_way)));
                    }
                }
            }
        }
    })
}

impl House {
    /// Finds out who calls, and whether there is room for them.
    async fn receive(self, stream: TcpStream, addr: SocketAddr) -> Option<Connection> {
        // Requests are small and someone waits for each.
        let _ = stream.set_nodelay(true);
        if let Some(handler) = self.credentials.relay_handler()
            && tokio::time::timeout(HANDSHAKE_TIME_MAX, relay::has_preamble(&stream)).await.ok()?
        {
            handler(stream);
            return None;
        }
        let accepting = TlsAcceptor::from(self.credentials.server()).accept(stream);
        let stream = match tokio::time::timeout(HANDSHAKE_TIME_MAX, accepting).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => {
                debug!(%addr, %error, "handshake failed");
                return None;
            }
            Err(_) => {
                debug!(%addr, "handshake timed out");
                return None;
            }
        };
        let identity = match stream.get_ref().1.peer_certificates().and_then(|chain| chain.first()) {
            None => None,
            Some(cert) => match Identity::of_der(cert) {
                Ok(Identity::Node(node)) if !node.is_good_at(SystemTime::now()) => Some(Identity::Late(node)),
                Ok(identity) => Some(identity),
                Err(error) => {
                    debug!(%addr, %error, "certificate has no valid identity");
                    return None;
                }
            },
        };
        // Only now: what containers of a node do from its address must not count against the node.
        let crowd = match identity {
            Some(Identity::Node(_)) => None,
            Some(Identity::Person(_) | Identity::Late(_)) => Some(&self.people),
            None => Some(&self.strangers),
        };
        let seat = match crowd.map(|crowd| crowd.enter(addr.ip())) {
            Some(None) => {
                debug!(%addr, "too many connections from clients other than nodes");
                return None;
            }
            seat => seat.flatten(),
        };
        let longest = match identity {
            None => Some(self.stranger_time),
            Some(Identity::Late(_)) => Some(LATE_TIME_MAX.min(self.stranger_time)),
            Some(Identity::Node(_) | Identity::Person(_)) => None,
        };
        let ends = longest.map(|longest| Box::pin(tokio::time::sleep(longest)));
        let peer = PeerInfo { addr, identity, known: Known::default() };
        let stream = CoalescingStream::new(stream);
        Some(Connection { stream, peer, ends, _seat: seat, _kept: None, closed: None })
    }
}

impl Connected for Connection {
    type ConnectInfo = PeerInfo;

    fn connect_info(&self) -> PeerInfo {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut task::Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> task::Poll<io::Result<()>> {
        if self.closed.as_mut().is_some_and(|closed| Pin::new(closed).poll(cx).is_ready()) {
            return task::Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if self.ends.as_mut().is_some_and(|ends| ends.as_mut().poll(cx).is_ready()) {
            if !self.peer.known.get() || matches!(self.peer.identity, Some(Identity::Late(_))) {
                return task::Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            self.ends = None;
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut task::Context<'_>,
        buf: &[u8],
    ) -> task::Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> task::Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> task::Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Authority, Issue, Material,
        issue::MANAGER_NAME,
        request::new_key,
        transport::{between_strangers, connect},
    };
    use proto::model::{ClusterId, NodeId, Role};
    use std::time::SystemTime;
    use tokio::io::AsyncReadExt;

    fn manager() -> Credentials {
        let (now, life) = (SystemTime::now(), Duration::from_secs(3600));
        let root = Authority::create(now).unwrap();
        let key = new_key().unwrap();
        let (node, cluster) = (NodeId::from_bits(1), ClusterId::from_bits(2));
        let issue = Issue { node, role: Role::Manager, cluster, life, now };
        let cert_pem = Authority::load(&root).unwrap().sign(&key.csr_pem, issue).unwrap();
        Credentials::new(Material { cert_pem, key_pem: key.key_pem, root_pem: root.cert_pem }).unwrap()
    }

    #[tokio::test]
    async fn who_does_not_come_to_be_known_is_hung_up_on() {
        let credentials = manager();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let mut arriving = Box::pin(incoming_for(listener, credentials, Duration::from_millis(50)));
        for is_known in [false, true] {
            let config = Arc::new(between_strangers().unwrap());
            let calling = connect(&addr, MANAGER_NAME.try_into().unwrap(), config);
            let (connection, _caller) = tokio::join!(arriving.next(), calling);
            let mut connection = connection.unwrap().unwrap();
            if is_known {
                connection.connect_info().known.set();
            }
            // Nothing is said, so that only a hang-up ends it.
            let (mut byte, longest) = ([0], Duration::from_secs(if is_known { 1 } else { 60 }));
            let read = tokio::time::timeout(longest, connection.read(&mut byte)).await;
            assert_eq!(read.is_err(), is_known);
        }
    }
}
