//! Carries DRBD's two connections between the members of a group, once for each epoch.
//!
//! Both members dial, so only one has to be reachable. The primary picks two of the resulting streams, and only then lets its DRBD
//! connect. The standby connects to its DRBD for each stream on which data arrives.

use crate::{drbd::Resource, lock, tools::cannot};
use futures::{StreamExt, stream::FuturesUnordered};
use pki::{Credentials, Material, relay::Stream};
use proto::model::NodeId;
use replication_core::group::GroupId;
use std::{
    collections::BTreeMap,
    future::pending,
    io,
    net::SocketAddrV4,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split},
    net::{TcpListener, TcpStream},
    runtime::Handle,
    sync::mpsc,
    task::{JoinHandle, JoinSet, yield_now},
    time::{Instant, sleep, timeout},
};
use tracing::debug;

/// DRBD has one connection for data, and one for acknowledgements.
const STREAMS: usize = 2;
const BUFFER_BYTES: usize = 64 << 10;
/// The limit for authenticating a stream.
const HELLO_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a member dials. The other one may have succeeded instead.
const DIAL_PERIOD: Duration = Duration::from_secs(30);
const DIAL_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The relays of all groups. Clones share them.
#[derive(Clone)]
pub(crate) struct Relays {
    runtime: Handle,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
struct Shared {
    credentials: Option<Credentials>,
    /// The receivers of incoming streams, by group, epoch and peer.
    expected: BTreeMap<(GroupId, u64, NodeId), mpsc::Sender<Stream>>,
}

/// The two ends of a relay.
pub(crate) struct Route {
    pub resource: Resource,
    pub epoch: u64,
    pub is_primary: bool,
    pub peer: NodeId,
    pub peer_addr: Option<String>,
}

/// A running relay. Dropping it closes its connections.
pub(crate) struct Relay {
    task: JoinHandle<()>,
    outcome: Arc<Mutex<Outcome>>,
}

/// What a relay has found out about its peer.
#[derive(Clone, Default)]
pub(crate) struct Outcome {
    pub round_trip: Option<Duration>,
    /// The last failure. It is harmless if the peer has dialed successfully.
    pub error: Option<String>,
}

impl Relays {
    pub fn new() -> Self {
        Self { runtime: Handle::current(), shared: Arc::default() }
    }

    /// Sets the certificate of new connections, and returns its node.
    pub fn set_credentials(&self, material: Material) -> io::Result<NodeId> {
        let is_same =
            |known: Material| known.cert_pem == material.cert_pem && known.root_pem == material.root_pem;
        let credentials = match self.credentials() {
            Ok(known) if is_same(known.material()) => known,
            _ => Credentials::new(material).map_err(io::Error::other)?,
        };
        Ok(lock(&self.shared).credentials.insert(credentials).identity().node)
    }

    /// Starts a relay, which calls `on_end` when its connection has ended.
    pub fn open(&self, route: Route, on_end: impl FnOnce() + Send + 'static) -> Relay {
        let (sender, streams) = mpsc::channel(2 * STREAMS);
        let expected = &mut lock(&self.shared).expected;
        expected.retain(|_, sender| !sender.is_closed());
        expected.insert((route.resource.group, route.epoch, route.peer), sender.clone());
        let (relays, outcome) = (self.clone(), Arc::<Mutex<Outcome>>::default());
        let shared_outcome = outcome.clone();
        let task = self.runtime.spawn(async move {
            // Each arm runs until the relay ends.
            let ended = tokio::select! {
                ended = relays.dial_all(&route, sender, &outcome) => ended,
                ended = forward(&route, streams) => ended,
            };
            lock(&outcome).error = ended.err().map(|error| error.to_string());
            on_end();
        });
        Relay { task, outcome: shared_outcome }
    }

    /// Authenticates a connection to the cluster port, and passes it to the relay that expects it.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<()> {
        let hello = async {
            let (mut stream, peer) = pki::relay::accept(socket, &self.credentials()?).await?;
            let key = (GroupId::from_bits(stream.read_u128().await?), stream.read_u64().await?, peer);
            let sender = lock(&self.shared).expected.get(&key).cloned();
            let permit = sender.and_then(|sender| sender.try_reserve_owned().ok());
            stream.write_u8(permit.is_some().into()).await?;
            stream.flush().await?;
            permit.ok_or_else(|| io::Error::other("no relay expects it"))?.send(stream);
            Ok(())
        };
        timeout(HELLO_TIMEOUT, hello).await?
    }

    /// Never returns.
    async fn dial_all(
        &self,
        route: &Route,
        streams: mpsc::Sender<Stream>,
        outcome: &Mutex<Outcome>,
    ) -> io::Result<()> {
        let (deadline, mut count) = (Instant::now() + DIAL_PERIOD, 0);
        while let Some(addr) = &route.peer_addr
            && count < STREAMS
            && Instant::now() < deadline
            && !streams.is_closed()
        {
            match self.dial(route, addr, outcome).await {
                Ok(Some(stream)) => count += usize::from(streams.send(stream).await.is_ok()),
                result => {
                    lock(outcome).error = result.err().map(|error| {
                        format!("cannot connect to the other copy at {addr}: {error}; open that port on one of the two nodes")
                    });
                    sleep(DIAL_RETRY_DELAY).await;
                }
            }
        }
        pending().await
    }

    /// Returns `None` if the peer expects no stream.
    async fn dial(&self, route: &Route, addr: &str, outcome: &Mutex<Outcome>) -> io::Result<Option<Stream>> {
        let (mut stream, took) = pki::relay::dial(addr, route.peer, &self.credentials()?).await?;
        {
            let shortest = &mut lock(outcome).round_trip;
            *shortest = Some(shortest.map_or(took, |known| known.min(took)));
        }
        stream.write_u128(route.resource.group.bits()).await?;
        stream.write_u64(route.epoch).await?;
        stream.flush().await?;
        Ok((timeout(HELLO_TIMEOUT, stream.read_u8()).await?? != 0).then_some(stream))
    }

    fn credentials(&self) -> io::Result<Credentials> {
        lock(&self.shared)
            .credentials
            .clone()
            .ok_or_else(|| io::Error::other("the daemon has sent no certificate"))
    }
}

impl Relay {
    pub fn is_open(&self) -> bool {
        !self.task.is_finished()
    }

    pub fn close(&self) {
        self.task.abort();
    }

    pub fn outcome(&self) -> Outcome {
        lock(&self.outcome).clone()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.close();
    }
}

/// Returns when either connection has ended.
async fn forward(route: &Route, streams: mpsc::Receiver<Stream>) -> io::Result<()> {
    let pairs = if route.is_primary {
        accept_drbd(route.resource.relay_addr(), streams).await
    } else {
        connect_drbd(route.resource.local_addr(), streams).await
    };
    let splice = |(mut local, remote): (TcpStream, Stream)| async move {
        local.set_nodelay(true)?;
        let ((from_local, to_local), (from_remote, to_remote)) = (local.split(), split(remote));
        tokio::try_join!(copy_fairly(from_local, to_remote), copy_fairly(from_remote, to_local))
    };
    // In one task, a stream of data would delay the pings.
    let ended = JoinSet::from_iter(pairs?.into_iter().map(splice)).join_next().await;
    debug!(group = %route.resource.group, ?ended, "relay ended");
    Ok(())
}

/// Yields after each chunk. Tokio's own copy yields only after megabytes, so on a busy CPU, a sync would make DRBD's pings
/// time out.
async fn copy_fairly(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut chunk = Vec::with_capacity(BUFFER_BYTES);
    while from.read_buf(&mut chunk).await? > 0 {
        to.write_all(&chunk).await?;
        to.flush().await?;
        chunk.clear();
        yield_now().await;
    }
    to.shutdown().await
}

async fn accept_drbd(
    addr: SocketAddrV4,
    mut streams: mpsc::Receiver<Stream>,
) -> io::Result<Vec<(TcpStream, Stream)>> {
    let (mut chosen, mut pairs) = (Vec::new(), Vec::new());
    for _ in 0..STREAMS {
        chosen.extend(streams.recv().await);
    }
    drop(streams);
    let listener = TcpListener::bind(addr).await.map_err(cannot(format!("listen on {addr}")))?;
    for stream in chosen {
        pairs.push((listener.accept().await?.0, stream));
    }
    Ok(pairs)
}

async fn connect_drbd(
    addr: SocketAddrV4,
    mut streams: mpsc::Receiver<Stream>,
) -> io::Result<Vec<(TcpStream, Stream)>> {
    let (mut idle, mut pairs) = (FuturesUnordered::new(), Vec::new());
    while pairs.len() < STREAMS {
        // Both are cancel safe: the streams stay in their collections.
        tokio::select! {
            Some(mut stream) = streams.recv() => idle.push(async move { (stream.read_u8().await, stream) }),
            Some((first, stream)) = idle.next() => if let Ok(first) = first {
                let mut local = TcpStream::connect(addr).await.map_err(cannot(format!("connect to DRBD at {addr}")))?;
                local.write_u8(first).await?;
                pairs.push((local, stream));
            },
            else => break,
        }
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn a_stream_that_is_always_ready_yields_after_one_chunk() {
        let (sent, mut received) = (vec![7; 3 * BUFFER_BYTES], Vec::new());
        let mut rest = sent.as_slice();
        assert!(copy_fairly(&mut rest, &mut received).now_or_never().is_none());
        assert_eq!(received.len(), BUFFER_BYTES);
        copy_fairly(rest, &mut received).await.unwrap();
        assert_eq!(received, sent);
    }
}
