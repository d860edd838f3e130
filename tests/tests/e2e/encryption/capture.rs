//! Packet captures on the switch between the nodes.

use anyhow::{Context, Result, ensure};
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, setsockopt, socket, sockopt};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{ErrorKind, Read},
    net::Ipv4Addr,
};
use tests::cluster::{TestCluster, inside};

/// The limit of the socket's queue, in bytes. It holds several minutes of the tests' traffic.
const QUEUE_MAX: usize = 256 << 20;

/// The size of the largest frame with segmentation offload, in bytes, rounded up.
const FRAME_MAX: usize = 128 << 10;

const ETHERNET_HEADER: usize = 14;
const IPV4_HEADER: usize = 20;
const UDP_HEADER: usize = 8;
const VXLAN_HEADER: usize = 8;

/// A packet socket on all ports of the switch. A frame is queued before it is delivered, so there is nothing to flush.
pub struct Capture {
    socket: File,
    nodes: BTreeSet<Ipv4Addr>,
}

/// The Ethernet frames of a finished capture.
pub struct Frames {
    frames: Vec<Vec<u8>>,
    nodes: BTreeSet<Ipv4Addr>,
}

/// A UDP datagram in an IPv4 packet.
struct Datagram<'a> {
    from: Ipv4Addr,
    to: Ipv4Addr,
    port: u16,
    payload: &'a [u8],
}

impl Capture {
    pub fn start(cluster: &TestCluster) -> Result<Self> {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let open = || socket(AddressFamily::Packet, SockType::Raw, flags, SockProtocol::EthAll);
        let fd = inside(&cluster.outside(), open)?.context("cannot open a packet socket")?;
        setsockopt(&fd, sockopt::RcvBufForce, &QUEUE_MAX)?;
        let nodes = cluster.names().iter().map(|name| cluster.node(name).addr()).collect();
        Ok(Self { socket: File::from(fd), nodes })
    }

    pub fn stop(mut self) -> Result<Frames> {
        let (mut frames, mut buffer) = (Vec::new(), vec![0; FRAME_MAX]);
        loop {
            match self.socket.read(&mut buffer) {
                Ok(length) => frames.push(buffer[..length].to_vec()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error).context("cannot read the capture"),
            }
        }
        Ok(Frames { frames, nodes: self.nodes })
    }
}

impl Frames {
    /// Checks that the nodes sent each other UDP only to `port`, and that every marker is visible.
    pub fn expect_clear(&self, port: u16, markers: &[&str]) -> Result<()> {
        for marker in markers {
            ensure!(self.find(marker).is_some(), "`{marker}` is not in the capture: {}", self.summary());
        }
        self.expect_port(port)
    }

    /// Checks that the nodes sent each other UDP only to `port`, and that no marker is visible.
    pub fn expect_encrypted(&self, port: u16, markers: &[&str]) -> Result<()> {
        for marker in markers {
            let start = self.find(marker).map(|frame| hex::encode(&frame[..frame.len().min(128)]));
            ensure!(start.is_none(), "`{marker}` is in clear in the frame {start:?}: {}", self.summary());
        }
        self.expect_port(port)
    }

    /// Returns the VXLAN packet that carries a UDP datagram with this marker.
    pub fn vxlan_packet(&self, marker: &str) -> Result<Vec<u8>> {
        let datagram = self.find(marker).and_then(Datagram::parse);
        let datagram = datagram.with_context(|| format!("no datagram has `{marker}`: {}", self.summary()))?;
        let mut packet = datagram.payload.to_vec();
        // With checksum offload the inner checksum is incomplete. Zero means that there is none (RFC 768).
        let end = VXLAN_HEADER + ETHERNET_HEADER + IPV4_HEADER + UDP_HEADER;
        packet.get_mut(end - 2..end).context("the VXLAN packet is truncated")?.fill(0);
        Ok(packet)
    }

    fn expect_port(&self, port: u16) -> Result<()> {
        let ports: BTreeSet<u16> = self.between_nodes().map(|datagram| datagram.port).collect();
        ensure!(ports == BTreeSet::from([port]), "expected only port {port}/udp: {}", self.summary());
        Ok(())
    }

    fn find(&self, marker: &str) -> Option<&[u8]> {
        let has_marker = |frame: &&[u8]| frame.windows(marker.len()).any(|bytes| bytes == marker.as_bytes());
        self.frames.iter().map(Vec::as_slice).find(has_marker)
    }

    fn between_nodes(&self) -> impl Iterator<Item = Datagram<'_>> {
        let datagrams = self.frames.iter().filter_map(|frame| Datagram::parse(frame));
        datagrams.filter(|datagram| self.nodes.contains(&datagram.from) && self.nodes.contains(&datagram.to))
    }

    fn summary(&self) -> String {
        let mut flows: BTreeMap<String, usize> = BTreeMap::new();
        for Datagram { from, to, port, .. } in self.between_nodes() {
            *flows.entry(format!("{from} > {to}:{port}")).or_default() += 1;
        }
        format!("{} frames, with these UDP flows between nodes: {flows:?}", self.frames.len())
    }
}

impl<'a> Datagram<'a> {
    /// Parses an Ethernet frame. Returns `None` for other protocols, and for fragments without the UDP header.
    fn parse(frame: &'a [u8]) -> Option<Self> {
        let (ethernet, packet) = frame.split_first_chunk::<ETHERNET_HEADER>()?;
        let ip = packet.first_chunk::<IPV4_HEADER>()?;
        let fragment_offset = u16::from_be_bytes([ip[6], ip[7]]) & 0x1fff;
        if ethernet[12..] != [0x08, 0x00] || ip[9] != 17 || fragment_offset != 0 {
            return None;
        }
        let header_length = usize::from(ip[0] & 0x0f) * 4;
        let (udp, payload) = packet.get(header_length..)?.split_first_chunk::<UDP_HEADER>()?;
        Some(Self {
            from: Ipv4Addr::new(ip[12], ip[13], ip[14], ip[15]),
            to: Ipv4Addr::new(ip[16], ip[17], ip[18], ip[19]),
            port: u16::from_be_bytes([udp[2], udp[3]]),
            payload,
        })
    }
}
