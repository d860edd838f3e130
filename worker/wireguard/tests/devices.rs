//! Devices in network namespaces of their own. The tests need root and /dev/net/tun.

#![allow(clippy::unwrap_used)]

use nix::{
    sched::{CloneFlags, setns, unshare},
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{
    fs::{self, File},
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    os::{fd::AsFd, unix::fs::PermissionsExt},
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};
use tempfile::TempDir;
use tokio::time::{interval, timeout};
use worker_wireguard::{Device, Error, Launch, Peer, PrivateKey};

const LINK: &str = "wg0";

/// A network namespace that lives while this is held.
struct Namespace(File);

impl Namespace {
    fn new() -> Self {
        let create = || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            File::open("/proc/thread-self/ns/net").unwrap()
        };
        let namespace = Self(thread::spawn(create).join().unwrap());
        assert!(namespace.ip("link set lo up"));
        namespace
    }

    fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let inside = move || {
            setns(&self.0, CloneFlags::CLONE_NEWNET).unwrap();
            work()
        };
        thread::scope(|scope| scope.spawn(inside).join().unwrap())
    }

    /// Runs `ip`, and returns whether it succeeded.
    fn ip(&self, args: &str) -> bool {
        self.run(|| Command::new("ip").args(args.split(' ')).output().unwrap().status.success())
    }
}

/// A device with the tunnel address 10.0.0.INDEX and the port 5000 + INDEX. All nodes of a test share a host namespace.
struct Node {
    index: u8,
    key: PrivateKey,
    underlay: Namespace,
    directory: TempDir,
}

impl Node {
    fn new(index: u8) -> Self {
        // The path is too long for a socket address.
        let directory = tempfile::Builder::new().prefix(&"d".repeat(120)).tempdir().unwrap();
        Self { index, key: PrivateKey::generate().unwrap(), underlay: Namespace::new(), directory }
    }

    fn port(&self) -> u16 {
        5000 + u16::from(self.index)
    }

    fn socket(&self) -> PathBuf {
        self.directory.path().join("control.sock")
    }

    fn peer(&self) -> Peer {
        let endpoint = Some(SocketAddr::from((Ipv4Addr::LOCALHOST, self.port())));
        Peer { key: self.key.public(), endpoint, address: Ipv4Addr::new(10, 0, 0, self.index), keepalive: 0 }
    }

    async fn spawn(&self, host: &Namespace) -> Result<Device, Error> {
        let program = Path::new(env!("CARGO_BIN_EXE_worker-wireguard-process"));
        let (socket, host, underlay) = (self.socket(), host.0.as_fd(), self.underlay.0.as_fd());
        Device::spawn(Launch { program, socket: &socket, host, underlay, name: LINK, port: self.port() })
            .await
    }

    async fn start(&self, host: &Namespace, peer: Peer) -> Device {
        let device = self.spawn(host).await.unwrap();
        self.set_up(&device, peer).await;
        device
    }

    async fn set_up(&self, device: &Device, peer: Peer) {
        device.configure(&self.key, self.port()).await.unwrap();
        device.put_peers(&[peer]).await.unwrap();
        assert!(self.underlay.ip(&format!("address add 10.0.0.{}/8 dev {LINK}", self.index)));
        assert!(self.underlay.ip(&format!("link set {LINK} mtu 8920 up")));
    }

    fn bind(&self) -> UdpSocket {
        let address = self.peer().address;
        let socket = self.underlay.run(|| UdpSocket::bind((address, 0)).unwrap());
        socket.set_nonblocking(true).unwrap();
        socket
    }

    /// Returns the PID of the process, from its control socket.
    async fn pid(&self) -> i32 {
        let link = tempfile::tempdir().unwrap();
        let short = link.path().join("s");
        std::os::unix::fs::symlink(self.socket(), &short).unwrap();
        tokio::net::UnixStream::connect(short).await.unwrap().peer_cred().unwrap().pid().unwrap()
    }
}

async fn until(mut condition: impl AsyncFnMut() -> bool) {
    let mut ticks = interval(Duration::from_millis(20));
    let wait = async {
        while !condition().await {
            ticks.tick().await;
        }
    };
    timeout(Duration::from_secs(60), wait).await.unwrap();
}

/// Waits until a datagram of `size` bytes passes the tunnel intact.
async fn assert_reaches(from: &Node, to: &Node, size: usize) {
    let (sender, receiver, sent) = (from.bind(), to.bind(), vec![7u8; size]);
    let mut received = vec![0u8; size + 1];
    until(async || {
        sender.send_to(&sent, receiver.local_addr().unwrap()).unwrap();
        receiver.recv(&mut received).is_ok_and(|length| received[..length] == sent[..])
    })
    .await;
}

#[tokio::test]
async fn two_processes_exchange_small_and_jumbo_packets() {
    let (host, a, b) = (Namespace::new(), Node::new(1), Node::new(2));
    let first = a.start(&host, b.peer()).await;
    let second = b.start(&host, Peer { endpoint: None, ..a.peer() }).await;
    assert_reaches(&a, &b, 1).await;
    assert_reaches(&b, &a, 8800).await;
    assert!(first.is_userspace() && !host.ip("link show wg0"));

    // An update without an endpoint keeps the learned one, and the session.
    second.configure(&b.key, b.port()).await.unwrap();
    second.put_peers(&[Peer { endpoint: None, keepalive: 25, ..a.peer() }]).await.unwrap();
    let state = second.state().await.unwrap();
    assert_eq!((state.key, state.port), (Some(b.key.public()), b.port()));
    let peer = &state.peers[0];
    assert_eq!((peer.endpoint, peer.keepalive), (a.peer().endpoint, 25));
    assert_eq!(peer.allowed[0].to_string(), "10.0.0.1/32");
    assert!(peer.last_handshake.is_some() && peer.rx_bytes > 0 && peer.tx_bytes > 8800);
}

#[tokio::test]
async fn a_burst_arrives_as_the_datagrams_that_were_sent() {
    let (host, a, b) = (Namespace::new(), Node::new(1), Node::new(2));
    let _devices = (a.start(&host, b.peer()).await, b.start(&host, a.peer()).await);
    assert_reaches(&a, &b, 1).await;
    let (sender, receiver) = (a.bind(), b.bind());
    // The receiver finds the whole burst in its socket, and merges it.
    let pid = nix::unistd::Pid::from_raw(b.pid().await);
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGSTOP).unwrap();
    let sent: Vec<Vec<u8>> =
        (0..30).map(|index| vec![index; if index % 7 == 6 { 33 } else { 1000 }]).collect();
    for datagram in &sent {
        sender.send_to(datagram, receiver.local_addr().unwrap()).unwrap();
    }
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGCONT).unwrap();
    let (mut received, mut buffer) = (Vec::new(), [0; 2000]);
    until(async || {
        while let Ok(length) = receiver.recv(&mut buffer) {
            received.push(buffer[..length].to_vec());
        }
        received.len() >= sent.len()
    })
    .await;
    assert_eq!(received, sent);
}

#[tokio::test]
async fn a_process_outlives_its_handle_and_is_adopted() {
    let (host, a, b) = (Namespace::new(), Node::new(1), Node::new(2));
    drop((a.start(&host, b.peer()).await, b.start(&host, a.peer()).await));
    assert_reaches(&a, &b, 100).await;
    let adopted = Device::adopt(&a.socket()).await.unwrap().unwrap();
    assert_eq!(adopted.state().await.unwrap().peers[0].key, b.key.public());
}

#[tokio::test]
async fn a_new_key_replaces_the_old_one_and_keepalives_start_the_handshake() {
    let (host, mut a, b) = (Namespace::new(), Node::new(1), Node::new(2));
    let second = b.start(&host, a.peer()).await;
    let first = a.start(&host, Peer { keepalive: 25, ..b.peer() }).await;
    let is_connected = async || first.state().await.unwrap().peers[0].last_handshake.is_some();
    until(&is_connected).await;

    let old = std::mem::replace(&mut a.key, PrivateKey::generate().unwrap()).public();
    second.remove_peers(&[old, old]).await.unwrap();
    assert!(second.state().await.unwrap().peers.is_empty());
    second.put_peers(&[a.peer()]).await.unwrap();
    first.configure(&a.key, a.port()).await.unwrap();
    until(&is_connected).await;
    assert_reaches(&b, &a, 100).await;
}

#[tokio::test]
async fn the_process_and_its_peers_survive_many_new_keys() {
    let (host, a, b) = (Namespace::new(), Node::new(1), Node::new(2));
    let device = a.start(&host, b.peer()).await;
    for _ in 0..50 {
        let key = PrivateKey::generate().unwrap();
        device.configure(&key, a.port()).await.unwrap();
        let state = device.state().await.unwrap();
        assert_eq!((state.key, state.peers.len()), (Some(key.public()), 1));
    }
}

#[tokio::test]
async fn the_process_has_no_privileges_and_no_files() {
    let (host, node) = (Namespace::new(), Node::new(1));
    node.spawn(&host).await.unwrap();
    let pid = node.pid().await;
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    for line in ["Uid:\t65531\t65531\t65531\t65531", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1"] {
        assert!(status.contains(line), "{line}: {status}");
    }
    let mounts = fs::read_to_string(format!("/proc/{pid}/mountinfo")).unwrap();
    assert_eq!(mounts, "");
    assert_eq!(fs::metadata(node.socket()).unwrap().permissions().mode() & 0o777, 0o600);
}

#[tokio::test]
async fn stopping_frees_the_link_the_port_and_the_files() {
    let (host, a, b) = (Namespace::new(), Node::new(1), Node::new(2));
    a.start(&host, b.peer()).await;
    // A second start replaces the process.
    a.start(&host, b.peer()).await.stop().await.unwrap();
    let port = a.port();
    assert!(!a.underlay.ip("link show wg0"));
    assert!(host.run(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port))).is_ok());
    assert_eq!(fs::read_dir(a.directory.path()).unwrap().count(), 0);
    assert!(Device::adopt(&a.socket()).await.unwrap().is_none());
}

#[tokio::test]
async fn the_process_exits_with_its_link_or_namespace_and_is_then_gone() {
    let host = Namespace::new();
    for cause in ["link", "namespace", "signal"] {
        let mut node = Node::new(1);
        let device = node.spawn(&host).await.unwrap();
        let pid = node.pid().await;
        match cause {
            "link" => assert!(node.underlay.ip("link delete wg0")),
            "namespace" => node.underlay = Namespace::new(),
            _ => kill(Pid::from_raw(pid), Signal::SIGTERM).unwrap(),
        }
        until(async || !Path::new(&format!("/proc/{pid}")).exists()).await;
        assert!(device.state().await.unwrap_err().is_gone(), "{cause}");
        assert!(Device::adopt(&node.socket()).await.unwrap().is_none() && !node.socket().exists());
    }
}

#[tokio::test]
async fn a_port_in_use_and_invalid_requests_are_reported() {
    let (host, a, twin) = (Namespace::new(), Node::new(1), Node::new(1));
    let device = a.spawn(&host).await.unwrap();
    let error = twin.spawn(&host).await.unwrap_err();
    assert!(error.to_string().contains("cannot bind UDP port 5001") && !error.is_gone(), "{error}");
    assert!(matches!(device.put_peers(&[twin.peer()]).await, Err(Error::Rejected(_))));
    assert!(matches!(
        device.configure(&a.key, 6000).await,
        Err(Error::PortFixed { present: 5001, wanted: 6000 })
    ));
}

#[tokio::test]
async fn the_kernel_and_a_process_interoperate() {
    let (host, a, b) = (Namespace::new(), Node::new(1), Node::new(2));
    if !host.ip("link add wg0 type wireguard") {
        return test_skip::unsupported_host("the kernel has no WireGuard");
    }
    let underlay = std::os::fd::AsRawFd::as_raw_fd(&a.underlay.0);
    assert!(host.ip(&format!("link set wg0 netns /proc/{}/fd/{underlay}", std::process::id())));
    let kernel = a.underlay.run(|| Device::kernel(LINK)).unwrap();
    a.set_up(&kernel, b.peer()).await;
    b.start(&host, a.peer()).await;
    assert_reaches(&a, &b, 100).await;
    assert_reaches(&b, &a, 8800).await;

    let many: Vec<Peer> = (0..1000u32)
        .map(|index| Peer {
            key: PrivateKey::generate().unwrap().public(),
            endpoint: None,
            address: Ipv4Addr::from(0x0a01_0000 + index),
            keepalive: 0,
        })
        .collect();
    kernel.put_peers(&many).await.unwrap();
    assert_eq!(kernel.state().await.unwrap().peers.len(), 1001);
    kernel.remove_peers(&many.iter().map(|peer| peer.key).collect::<Vec<_>>()).await.unwrap();
    assert!(kernel.state().await.unwrap().peers[0].last_handshake.is_some());
    assert!(a.underlay.ip("link delete wg0"));
    assert!(kernel.state().await.unwrap_err().is_gone());
}
