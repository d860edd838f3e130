//! Authentication, connection limits and rate limits for clients that connect over the network.
//!
//! Whoever gets in may do everything. But strangers must not keep clients from getting in, and a program that runs wild must
//! not take all that the daemon has.

use crate::listener::{Caller, Stream};
use futures::future::{AbortHandle, Abortable};
use pki::{ConnectionLimit, Handshakes, Permit, site};
use proto::rate_limit::{Rate, Rates, TooOften};
use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
    time::Instant,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Connections from one address: `docker compose up` keeps some for each container.
const CONNECTIONS_MAX: usize = 512;
/// Calls from one address, where scripts may be busy.
const CALLS: Rate = Rate { per_second: 200, at_once: 1_000 };

/// A client that came over a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteClient {
    /// The address it calls from.
    pub addr: IpAddr,
    /// The certificate that it showed, in words.
    pub certificate: Option<String>,
}

/// What the clients of one port have in common. Clones share it.
#[derive(Clone)]
pub(crate) struct RemoteClients(Arc<Shared>);

struct Shared {
    since: Instant,
    handshakes: Mutex<Handshakes>,
    crowd: ConnectionLimit,
    calls: Mutex<Rates<IpAddr>>,
}

impl RemoteClients {
    /// A port at which one address may have so many connections.
    fn new(connections_max: usize) -> Self {
        Self(Arc::new(Shared {
            since: Instant::now(),
            handshakes: Mutex::default(),
            crowd: ConnectionLimit::new(connections_max),
            calls: Mutex::new(Rates::new(CALLS)),
        }))
    }

    /// Lets a caller in who shows what it has to, if there is room. `None` says that it came by a unix socket.
    pub async fn receive(&self, caller: Caller) -> io::Result<(Box<dyn Stream>, Option<RemoteClient>)> {
        let Some(addr) = caller.addr() else { return Ok((caller.admit().await?.0, None)) };
        let (handle, ended) = AbortHandle::new_pair();
        let number = lock(&self.0.handshakes).begin(site(addr), handle);
        let admitted = Abortable::new(caller.admit(), ended).await;
        lock(&self.0.handshakes).end(number);
        let (stream, certificate) =
            admitted.map_err(|_| io::Error::other("slow handshake aborted to admit other clients"))??;
        let seat = self.0.crowd.enter(addr);
        let seat = seat.ok_or_else(|| io::Error::other("too many connections from this address"))?;
        Ok((Box::new(Seated { stream, _seat: seat }), Some(RemoteClient { addr, certificate })))
    }

    /// Counts a call, or says that there were too many.
    pub fn count(&self, guest: &RemoteClient) -> Result<(), TooOften> {
        lock(&self.0.calls).count(site(guest.addr), self.0.since.elapsed())
    }
}

impl Default for RemoteClients {
    fn default() -> Self {
        Self::new(CONNECTIONS_MAX)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A connection that is counted for as long as it lasts, also when a program's streams have taken it over.
struct Seated {
    stream: Box<dyn Stream>,
    _seat: Permit,
}

impl AsyncRead for Seated {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Seated {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn an_address_has_its_connections_and_its_calls_and_no_more() {
        let guests = RemoteClients::new(2);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let mut callers = Vec::new();
        let mut come = async || {
            callers.push(TcpStream::connect(addr).await.unwrap());
            let (stream, from) = listener.accept().await.unwrap();
            guests.receive(Caller::Tcp(stream, from.ip())).await
        };
        let (first, guest) = come().await.unwrap();
        let _second = come().await.unwrap();
        assert!(come().await.is_err());
        drop(first);
        assert!(come().await.is_ok());

        let guest = guest.unwrap();
        assert_eq!(guest, RemoteClient { addr: addr.ip(), certificate: None });
        let answered = (0..5_000).take_while(|_| guests.count(&guest).is_ok()).count();
        assert!((1_000..5_000).contains(&answered), "{answered}");
        let other = RemoteClient { addr: [192, 0, 2, 1].into(), ..guest };
        assert!(guests.count(&other).is_ok());
    }
}
