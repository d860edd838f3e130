//! Long-lived TCP connections from w2 to a container on w1: one through an overlay network, one through the routing mesh.

use super::{
    capture::{Capture, Frames},
    probe::Probe,
    shoal,
};
use anyhow::{Context, Result, bail, ensure};
use std::{
    io::{Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::Path,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};
use tests::cluster::{SOON, TestCluster, inside, namespace_of};

const OVERLAY: &str = "overlay-marker";
const MESH: &str = "mesh-marker";

/// The strings that the connections carry.
pub const MARKERS: [&str; 2] = [OVERLAY, MESH];

const OVERLAY_PORT: u16 = 91;
const MESH_PORT: u16 = 90;
const PUBLISHED_PORT: u16 = 9090;

/// The approximate size of a message, in bytes. It needs segments of full size, so a wrong MTU stalls the connection.
const MESSAGE_SIZE: usize = 3000;

/// The pause between two round trips.
const INTERVAL: Duration = Duration::from_millis(20);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The two connections, which are never reopened.
pub struct Traffic<'a> {
    cluster: &'a TestCluster,
    connections: [Connection; 2],
    /// Datagrams from the client's container to the server's, through the overlay network.
    pub probe: Probe,
}

/// A connection whose thread drives both ends until this is dropped.
struct Connection {
    marker: &'static str,
    progress: Arc<Progress>,
}

#[derive(Default)]
struct Progress {
    is_stopped: AtomicBool,
    round_trips: AtomicU64,
    longest_ms: AtomicU64,
    error: OnceLock<String>,
}

impl<'a> Traffic<'a> {
    /// Creates the network `front` and the services `server` and `client`, and connects them.
    pub fn start(cluster: &'a TestCluster) -> Result<Self> {
        cluster.load_busybox()?;
        shoal(cluster, "network create front")?;
        let create = "service create -d --network front";
        let publish = format!("--publish {PUBLISHED_PORT}:{MESH_PORT}");
        shoal(cluster, &format!("{create} --name server --constraint node.hostname==w1 {publish} test:1"))?;
        shoal(cluster, &format!("{create} --name client --constraint node.hostname==w2 test:1"))?;
        let find_address = || -> Result<Ipv4Addr> {
            let addresses = cluster.container("client")?.resolve("tasks.server")?;
            addresses.iter().find_map(|address| address.parse().ok()).context("no IPv4 address")
        };
        cluster.wait_until("the client resolves the server", SOON, || find_address().map(|_| true))?;
        let address = find_address()?;
        let server = namespace_of(cluster.container("server")?.pid);
        let client = namespace_of(cluster.container("client")?.pid);

        let listen = |port: u16| inside(&server, move || TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)));
        let to_task = SocketAddr::from((address, OVERLAY_PORT));
        let overlay = Connection::open(cluster, OVERLAY, &client, to_task, &listen(OVERLAY_PORT)??)?;
        // From the node itself, because the hop from any other client to the node is not part of the data path.
        let w2 = cluster.node("w2");
        let to_node = SocketAddr::from((w2.addr(), PUBLISHED_PORT));
        let mesh = Connection::open(cluster, MESH, &w2.namespace(), to_node, &listen(MESH_PORT)??)?;
        Ok(Self { cluster, connections: [overlay, mesh], probe: Probe::open(&client, &server, address)? })
    }

    /// Waits for new round trips on both connections. Fails if one of them was reset.
    pub fn await_progress(&self) -> Result<()> {
        for Connection { marker, progress } in &self.connections {
            // The first one may have started before this call.
            let goal = progress.round_trips.load(Ordering::Relaxed) + 3;
            self.cluster.wait_until(&format!("the connection with `{marker}` carries data"), SOON, || {
                Ok(progress.round_trips.load(Ordering::Relaxed) >= goal || progress.error.get().is_some())
            })?;
            if let Some(error) = progress.error.get() {
                bail!("the connection with `{marker}` failed: {error}");
            }
        }
        Ok(())
    }

    /// Checks that both connections have survived a step, and prints their longest round trip since the previous step.
    pub fn survived(&self, step: &str) -> Result<()> {
        self.await_progress().with_context(|| format!("after {step}"))?;
        for Connection { marker, progress } in &self.connections {
            eprintln!("{step}: `{marker}` paused for {} ms", progress.longest_ms.swap(0, Ordering::Relaxed));
        }
        Ok(())
    }

    /// Captures some round trips of both connections.
    pub fn capture(&self) -> Result<Frames> {
        let capture = Capture::start(self.cluster)?;
        self.await_progress()?;
        capture.stop()
    }

    /// Waits until a capture passes a check: nodes apply a change after it is committed.
    pub fn await_capture(&self, check: impl Fn(&Frames) -> Result<()>) -> Result<()> {
        let mut frames = self.capture();
        self.cluster.wait_until("the nodes have switched", SOON, || {
            // A broken connection does not recover.
            let Ok(captured) = &frames else { return Ok(true) };
            let checked = check(captured);
            if checked.is_err() {
                frames = self.capture();
            }
            checked.map(|()| true)
        })?;
        frames.map(drop)
    }
}

impl Connection {
    fn open(
        cluster: &TestCluster,
        marker: &'static str,
        from: &Path,
        to: SocketAddr,
        listener: &TcpListener,
    ) -> Result<Self> {
        listener.set_nonblocking(true)?;
        let (mut client, mut server) = (None, None);
        cluster.wait_until(&format!("{to} accepts a connection"), SOON, || {
            if client.is_none() {
                client = Some(inside(from, || TcpStream::connect_timeout(&to, CONNECT_TIMEOUT))??);
            }
            server = Some(listener.accept()?.0);
            Ok(true)
        })?;
        let (client, server) = client.zip(server).context("no connection")?;
        let progress = Arc::new(Progress::default());
        let shared = Arc::clone(&progress);
        thread::spawn(move || {
            if let Err(error) = exchange(&client, &server, marker, &shared) {
                shared.error.get_or_init(|| format!("{error:#}"));
            }
        });
        Ok(Self { marker, progress })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.progress.is_stopped.store(true, Ordering::Relaxed);
    }
}

/// Sends a message back and forth until it is stopped.
fn exchange(client: &TcpStream, server: &TcpStream, marker: &str, progress: &Progress) -> Result<()> {
    for stream in [client, server] {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(SOON))?;
    }
    let message = marker.repeat(MESSAGE_SIZE / marker.len()).into_bytes();
    let mut received = vec![0; message.len()];
    while !progress.is_stopped.load(Ordering::Relaxed) {
        let start = Instant::now();
        for (part, mut sender, mut receiver) in [("request", client, server), ("response", server, client)] {
            sender.write_all(&message).with_context(|| format!("cannot send a {part}"))?;
            receiver.read_exact(&mut received).with_context(|| format!("cannot receive a {part}"))?;
            ensure!(received == message, "a {part} was corrupted");
        }
        progress.longest_ms.fetch_max(u64::try_from(start.elapsed().as_millis())?, Ordering::Relaxed);
        progress.round_trips.fetch_add(1, Ordering::Relaxed);
        thread::sleep(INTERVAL);
    }
    Ok(())
}
