//! The TUN link. gotatun's own type truncates jumbo frames, and does not notice that its link is deleted.

use crate::netlink;
use gotatun::{
    packet::{Ip, Packet, PacketBufPool},
    tun::{
        IpRecv, IpSend, MtuWatcher,
        tun::{Configuration, Device},
    },
};
use netlink_packet_core::NLM_F_ACK;
use netlink_packet_route::{
    RouteNetlinkMessage,
    link::{LinkAttribute, LinkMessage},
};
use nix::libc::NETLINK_ROUTE;
use std::{
    io,
    os::fd::{AsRawFd, BorrowedFd},
    sync::Arc,
};
use tokio::io::{Interest, unix::AsyncFd};

/// The length of the link's queue in packets. The default of 500 overflows with a few TCP bursts.
const QUEUE_PACKETS: u32 = 4096;

/// The size up to which packets are padded. Every link of a cluster carries it, so padding never causes fragmentation.
const PADDED_BYTES_MAX: u16 = 1280;

/// Creates the link in the current network namespace.
pub(super) fn create(name: &str) -> io::Result<Device> {
    let device = Device::new(Configuration::default().tun_name(name))?;
    device.set_nonblock()?;
    Ok(device)
}

/// Moves the link to another network namespace.
pub(super) fn move_to(name: &str, namespace: BorrowedFd<'_>) -> io::Result<()> {
    let mut link = LinkMessage::default();
    link.attributes = vec![
        LinkAttribute::IfName(name.to_owned()),
        LinkAttribute::NetNsFd(namespace.as_raw_fd()),
        LinkAttribute::TxQueueLen(QUEUE_PACKETS),
    ];
    netlink::request(&netlink::open(NETLINK_ROUTE)?, RouteNetlinkMessage::SetLink(link), NLM_F_ACK).map(drop)
}

/// The link as gotatun's source and sink of packets.
#[derive(Clone)]
pub(super) struct Tun {
    device: Arc<AsyncFd<Device>>,
    /// Holds a packet of any MTU. Only the clone that reads allocates it.
    buffer: Vec<u8>,
}

impl Tun {
    pub(super) fn new(device: Device) -> io::Result<Self> {
        // SAFETY: `Device` owns its descriptor, and keeps it open and unchanged until it is dropped.
        #[allow(unsafe_code)]
        let device = unsafe { AsyncFd::register_with_interest(device, Interest::READABLE) }?;
        Ok(Self { device: Arc::new(device), buffer: Vec::new() })
    }

    /// Waits until the link is deleted, also with its namespace. The kernel reports only `EPOLLERR` then, which wakes no reader.
    pub(super) async fn deleted(&self) -> io::Result<()> {
        self.device.ready(Interest::ERROR).await.map(drop)
    }
}

impl IpSend for Tun {
    async fn send(&mut self, packet: Packet<Ip>) -> io::Result<()> {
        // A write never blocks. It fails while the link is down, or for a malformed packet, and either is packet loss.
        let _ = self.device.get_ref().send(&packet.into_bytes());
        Ok(())
    }
}

impl IpRecv for Tun {
    async fn recv<'a>(
        &'a mut self,
        pool: &mut PacketBufPool,
    ) -> io::Result<impl Iterator<Item = Packet<Ip>> + 'a> {
        self.buffer.resize(usize::from(u16::MAX), 0);
        let length = self.device.async_io(Interest::READABLE, |device| device.recv(&mut self.buffer)).await?;
        Ok(pooled(pool, &self.buffer[..length]).try_into_ip().ok().into_iter())
    }

    fn mtu(&self) -> MtuWatcher {
        MtuWatcher::new(PADDED_BYTES_MAX)
    }
}

/// Copies bytes into a buffer of the pool, which grows if needed.
pub(super) fn pooled(pool: &PacketBufPool, bytes: &[u8]) -> Packet {
    let mut packet = pool.get();
    packet.buf_mut().clear();
    packet.buf_mut().extend_from_slice(bytes);
    packet
}
