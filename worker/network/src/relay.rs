//! Relays clients of a published port to a server of the other address family, which netfilter cannot do.

use std::collections::HashMap;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::SocketAddrV6;
use std::os::fd::AsRawFd;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use nix::libc::in6_pktinfo;
use nix::sys::resource::{Resource, getrlimit};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn6, recvmsg, sendmsg, setsockopt, sockopt,
};
use socket2::{Domain, SockRef, Socket, Type};
use tokio::io::{Interest, copy_bidirectional};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use worker_core::network::{Protocol, Relay};

use crate::namespace::Namespace;

/// The relays of a node, and the connections or UDP flows of all of them. A large port range or many clients must leave the
/// daemon most of its file descriptors.
static LISTENERS: LazyLock<Semaphore> = LazyLock::new(descriptor_share);
static FLOWS: LazyLock<Semaphore> = LazyLock::new(descriptor_share);
/// The connections or UDP flows of one port.
const PORT_FLOWS_MAX: usize = 2048;
const UDP_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const UDP_QUEUE: usize = 16;
const DATAGRAM_BYTES_MAX: usize = 65_535;
const ERROR_DELAY: Duration = Duration::from_millis(100);

/// A relay that listens. Dropping it closes its listener soon.
#[derive(Debug)]
pub(crate) struct OpenRelay {
    stop: CancellationToken,
    task: JoinSet<()>,
    _permit: SemaphorePermit<'static>,
}

/// A listening socket, with its share of [`LISTENERS`].
pub(crate) struct Bound(Socket, SemaphorePermit<'static>);

impl Bound {
    /// Returns the port that it listens on.
    pub(crate) fn port(&self) -> io::Result<u16> {
        Ok(self.0.local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidData)?.port())
    }
}

impl OpenRelay {
    /// Serves the socket from [`bind`], and connects from `origin`.
    pub(crate) fn open(relay: Relay, Bound(socket, permit): Bound, origin: Namespace) -> io::Result<Self> {
        let (stop, mut task) = (CancellationToken::new(), JoinSet::new());
        if relay.protocol == Protocol::Tcp {
            task.spawn(serve_tcp(TcpListener::from_std(socket.into())?, relay, origin, stop.clone()));
        } else {
            task.spawn(serve_udp(Arc::new(UdpSocket::from_std(socket.into())?), relay, origin, stop.clone()));
        }
        Ok(Self { stop, task, _permit: permit })
    }

    /// Returns when the port is free.
    pub(crate) async fn close(mut self) {
        self.stop.cancel();
        self.task.join_next().await;
    }
}

/// Listens in the calling thread's namespace.
pub(crate) fn bind(relay: Relay) -> io::Result<Bound> {
    let permit = LISTENERS
        .try_acquire()
        .map_err(|_| io::Error::other("too many relayed ports: publish large ranges on 0.0.0.0"))?;
    let is_tcp = relay.protocol == Protocol::Tcp;
    let socket =
        Socket::new(Domain::IPV6, if is_tcp { Type::STREAM } else { Type::DGRAM }.nonblocking(), None)?;
    socket.set_only_v6(relay.listen.ip().to_ipv4_mapped().is_none())?;
    socket.set_reuse_address(is_tcp)?;
    // As with DNAT, the host may get the address later.
    socket.set_freebind_v6(true)?;
    setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &!is_tcp)?;
    socket.bind(&relay.listen.into())?;
    if is_tcp {
        socket.listen(1024)?;
    }
    Ok(Bound(socket, permit))
}

fn descriptor_share() -> Semaphore {
    let limit = getrlimit(Resource::RLIMIT_NOFILE).map_or(1024, |(soft, _)| soft);
    Semaphore::new(usize::try_from(limit / 8).unwrap_or(usize::MAX).min(8192))
}

async fn serve_tcp(listener: TcpListener, relay: Relay, origin: Namespace, stop: CancellationToken) {
    let mut flows = JoinSet::new();
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        while flows.try_join_next().is_some() {}
        match accepted {
            Ok(_) if flows.len() >= PORT_FLOWS_MAX => {}
            Ok((client, _)) => drop(flows.spawn(tcp_flow(client, relay, origin.clone()))),
            Err(_) => sleep(ERROR_DELAY).await,
        }
    }
    // An exited container's last response may still be on its way.
    flows.detach_all();
}

async fn tcp_flow(mut client: TcpStream, relay: Relay, origin: Namespace) -> io::Result<()> {
    let _permit = FLOWS.try_acquire().map_err(io::Error::other)?;
    let create = if relay.target.is_ipv4() { TcpSocket::new_v4 } else { TcpSocket::new_v6 };
    let socket = origin.run(create).await.map_err(io::Error::other)??;
    drop(origin);
    let mut server = socket.connect(relay.target).await?;
    for stream in [&client, &server] {
        stream.set_nodelay(true)?;
        SockRef::from(stream).set_keepalive(true)?;
    }
    copy_bidirectional(&mut client, &mut server).await.map(drop)
}

/// A UDP client, with the host's address that it sent to. Replies must come from that one.
type UdpClient = (SocketAddrV6, in6_pktinfo);

async fn serve_udp(socket: Arc<UdpSocket>, relay: Relay, origin: Namespace, stop: CancellationToken) {
    let (mut flows, mut queues) = (JoinSet::new(), HashMap::<_, mpsc::Sender<Vec<u8>>>::new());
    while let Some(received) =
        stop.run_until_cancelled(socket.async_io(Interest::READABLE, || receive(&socket))).await
    {
        let Ok((datagram, client)) = received else {
            sleep(ERROR_DELAY).await;
            continue;
        };
        while let Some(Ok(ended)) = flows.try_join_next() {
            queues.remove(&ended);
        }
        let key = (client.0, client.1.ipi6_addr.s6_addr);
        if !queues.contains_key(&key) && flows.len() < PORT_FLOWS_MAX {
            let (queue, datagrams) = mpsc::channel(UDP_QUEUE);
            let flow = udp_flow(socket.clone(), client, datagrams, relay, origin.clone());
            flows.spawn(async move {
                // The client's next datagram starts another flow.
                drop(flow.await);
                key
            });
            queues.insert(key, queue);
        }
        // Under overload the datagram is lost, as on any other path.
        drop(queues.get(&key).map(|queue| queue.try_send(datagram)));
    }
    flows.shutdown().await;
}

fn receive(socket: &UdpSocket) -> io::Result<(Vec<u8>, UdpClient)> {
    let (mut buffer, mut control) = ([0; DATAGRAM_BYTES_MAX], nix::cmsg_space!(in6_pktinfo));
    let mut slices = [IoSliceMut::new(&mut buffer)];
    let message =
        recvmsg::<SockaddrIn6>(socket.as_raw_fd(), &mut slices, Some(&mut control), MsgFlags::empty())?;
    let (Some(client), Some(ControlMessageOwned::Ipv6PacketInfo(info))) =
        (message.address, message.cmsgs()?.next())
    else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let length = message.bytes;
    Ok((buffer[..length].to_vec(), (client.into(), in6_pktinfo { ipi6_ifindex: 0, ..info })))
}

async fn udp_flow(
    listener: Arc<UdpSocket>,
    (client, info): UdpClient,
    mut datagrams: mpsc::Receiver<Vec<u8>>,
    relay: Relay,
    origin: Namespace,
) -> io::Result<()> {
    let _permit = FLOWS.try_acquire().map_err(io::Error::other)?;
    let create = move || Socket::new(Domain::for_address(relay.target), Type::DGRAM.nonblocking(), None);
    let server = origin.run(create).await.map_err(io::Error::other)??;
    server.connect(&relay.target.into())?;
    let server = UdpSocket::from_std(server.into())?;
    let reply = || {
        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        let length = server.try_recv(&mut buffer)?;
        let (data, source) = ([IoSlice::new(&buffer[..length])], [ControlMessage::Ipv6PacketInfo(&info)]);
        io::Result::Ok(sendmsg(
            listener.as_raw_fd(),
            &data,
            &source,
            MsgFlags::empty(),
            Some(&SockaddrIn6::from(client)),
        )?)
    };
    loop {
        // No arm consumes anything before it completes.
        tokio::select! {
            Some(datagram) = datagrams.recv() => drop(server.send(&datagram).await),
            ready = server.readable() => drop(ready.map(|()| reply())?),
            () = sleep(UDP_IDLE_TIMEOUT) => return Ok(()),
        }
    }
}
