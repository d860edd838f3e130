//! Sends data path probes from the sandboxes and the underlay.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use futures::future::join_all;
use nix::sys::socket::{
    AddressFamily, SockFlag, SockProtocol, SockType, SockaddrIn, bind, setsockopt, socket, sockopt,
};
use proto::model::NodeId;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};
use tracing::debug;
use worker_core::overlay::probes::{Outcome, Reachability, Segment, echo_reply, echo_request};

use crate::link_mtus::LinkMtus;
use crate::namespace::Namespace;
use crate::overlay::overlays::Overlays;

const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
const RESEND_INTERVAL: Duration = Duration::from_millis(500);
/// Each socket buffer holds a jumbo frame for every peer of a round.
const BUFFER_BYTES: usize = 2 << 20;

impl Overlays {
    /// Runs one round of probes to the nodes that share an overlay network or WireGuard with this one.
    pub(crate) async fn probe_peers(&self, reachability: &mut Reachability, tunnel_source: Option<IpAddr>) {
        let Ok(me) = self.node() else { return };
        let (mut networks, mut namespaces) = (Vec::new(), Vec::new());
        for (_, entry) in self.entries() {
            let overlay = entry.lock().await;
            // Without a transport, the network has not been set up yet.
            if let (Some(sandbox), Some(table), Some(transport), Some(link)) =
                (&overlay.sandbox, &overlay.table, &overlay.transport, overlay.below)
                && let Some(segment) = Segment::of_network(me, table, transport, link.mtu)
            {
                networks.push(segment);
                namespaces.push(sandbox.namespace.clone());
            }
        }
        let mut underlay = match tunnel_source {
            Some(address) => self.underlay_segment(me, address).await,
            None => None,
        };
        reachability.plan(me, &mut networks, underlay.as_mut().map(|(_, segment)| segment));
        // Each probe drops its namespace at once: an open one would outlive the removal of its network.
        let segments = namespaces.into_iter().zip(networks).chain(underlay);
        let probes: Vec<_> = segments
            .filter(|(_, segment)| !segment.targets.is_empty())
            .map(|(namespace, segment)| probe(namespace, segment, ROUND_TIMEOUT))
            .collect();
        for result in join_all(probes).await {
            match result {
                Ok(outcomes) => outcomes.into_iter().for_each(|(node, it)| reachability.record(node, it)),
                // A local error is no evidence about the peers.
                Err(error) => debug!(%error, "cannot probe the data path"),
            }
        }
    }

    /// Returns the segment between the WireGuard devices, for a node with this data path address.
    pub(super) async fn underlay_segment(&self, me: NodeId, address: IpAddr) -> Option<(Namespace, Segment)> {
        let link = LinkMtus::read(&self.ground().host.links).await.ok()?.link(address).await?;
        let segment = Segment::of_underlay(me, &self.transport(), address, link.mtu)?;
        Some((self.underlay().get().await?.namespace, segment))
    }
}

/// Probes the peers of a segment until full-size packets have passed, or for `timeout`.
pub(super) async fn probe(
    namespace: Namespace,
    Segment { source, targets, sizes }: Segment,
    timeout: Duration,
) -> io::Result<BTreeMap<NodeId, Outcome>> {
    let socket =
        namespace.run(move || icmp_socket(SockType::Raw, source)).await.map_err(io::Error::other)??;
    drop(namespace);
    // A raw socket takes the same system calls as a UDP socket.
    let socket = UdpSocket::from_std(std::net::UdpSocket::from(socket))?;
    let mut largest: BTreeMap<Ipv4Addr, u32> = targets.values().map(|address| (*address, 0)).collect();
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        let resend = (Instant::now() + RESEND_INTERVAL).min(deadline);
        let exchange = async {
            for (address, size) in &largest {
                send(&socket, *address, sizes.next(*size)).await;
            }
            receive(&socket, &mut largest, sizes.full).await
        };
        if let Ok(result) = timeout_at(resend, exchange).await {
            result?;
            break;
        }
    }
    Ok(targets.into_iter().map(|(node, address)| (node, sizes.outcome(largest[&address]))).collect())
}

/// Opens a non-blocking raw socket or ping socket.
pub(super) fn icmp_socket(kind: SockType, source: Ipv4Addr) -> io::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(AddressFamily::Inet, kind, flags, SockProtocol::Icmp)?;
    // Not permitted in a user namespace. The default buffers then suffice for fewer peers.
    let _ = setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES);
    let _ = setsockopt(&socket, sockopt::SndBufForce, &BUFFER_BYTES);
    // The kernel might select the gateway's address, which every node has.
    bind(socket.as_raw_fd(), &SockaddrIn::from(SocketAddrV4::new(source, 0)))?;
    Ok(socket)
}

async fn send(socket: &UdpSocket, address: Ipv4Addr, sizes: Vec<u32>) {
    for size in sizes {
        // There is no route to a peer without a WireGuard key, so containers cannot reach it either.
        if let Err(error) = socket.send_to(&echo_request(size), SocketAddrV4::new(address, 0)).await {
            debug!(%address, %error, "cannot send a data path probe");
        }
    }
}

/// Records the size of each peer's largest reply, until all have reached `full`.
async fn receive(socket: &UdpSocket, largest: &mut BTreeMap<Ipv4Addr, u32>, full: u32) -> io::Result<()> {
    let mut packet = [0; 128];
    while largest.values().any(|size| *size < full) {
        let length = socket.recv(&mut packet).await?;
        if let Some((address, size)) = echo_reply(&packet[..length]) {
            largest.entry(address).and_modify(|largest| *largest = size.max(*largest));
        }
    }
    Ok(())
}
