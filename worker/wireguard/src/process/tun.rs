//! The TUN link. gotatun's own type truncates jumbo frames, and does not notice that its link is deleted.

use super::coalesce::{self, HEADER_BYTES, VIRTIO_BYTES};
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
use nix::{libc::NETLINK_ROUTE, sys::uio::writev};
use std::{
    io::{self, IoSlice},
    iter,
    os::fd::{AsRawFd, BorrowedFd},
    sync::Arc,
};
use tokio::{
    io::{Interest, unix::AsyncFd},
    sync::mpsc,
};

/// The length of the link's queue in packets. The default of 500 overflows with a few TCP bursts.
const QUEUE_PACKETS: u32 = 4096;

/// The most packets that wait to be written, and that are read without a pause.
const BATCH_PACKETS: usize = 256;

/// The size up to which packets are padded. Every link of a cluster carries it, so padding never causes fragmentation.
const PADDED_BYTES_MAX: u16 = 1280;

/// Creates the link in the current network namespace.
pub(super) fn create(name: &str) -> io::Result<Device> {
    let mut configuration = Configuration::default();
    configuration.tun_name(name).platform_config(|linux| _ = linux.vnet_hdr(true));
    let device = Device::new(&configuration)?;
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
    /// Leads to [`write_queued`]. gotatun passes single packets, and gives no sign that a batch has ended.
    queue: mpsc::Sender<Packet>,
}

impl Tun {
    pub(super) fn new(device: Device) -> io::Result<Self> {
        // SAFETY: `Device` owns its descriptor, and keeps it open and unchanged until it is dropped.
        #[allow(unsafe_code)]
        let device = unsafe { AsyncFd::register_with_interest(device, Interest::READABLE) }?;
        let (device, (queue, queued)) = (Arc::new(device), mpsc::channel(BATCH_PACKETS));
        tokio::spawn(write_queued(Arc::clone(&device), queued));
        Ok(Self { device, buffer: Vec::new(), queue })
    }

    /// Waits until the link is deleted, also with its namespace. The kernel reports only `EPOLLERR` then, which wakes no reader.
    pub(super) async fn deleted(&self) -> io::Result<()> {
        self.device.ready(Interest::ERROR).await.map(drop)
    }
}

/// Writes the packets that are waiting, merged where possible, until the last sender is dropped.
async fn write_queued(device: Arc<AsyncFd<Device>>, mut queued: mpsc::Receiver<Packet>) {
    let (can_merge, mut batch) = (coalesce::is_supported(), Vec::new());
    while queued.recv_many(&mut batch, BATCH_PACKETS).await > 0 {
        let packets: Vec<&[u8]> = batch.iter().map(|packet| &packet[..]).collect();
        let mut rest = packets.as_slice();
        while !rest.is_empty() {
            let (run, later) = rest.split_at(if can_merge { coalesce::run_length(rest) } else { 1 });
            rest = later;
            // A write never blocks. It fails while the link is down, or for a malformed packet, and either is packet loss.
            let _ = if let [packet] = run {
                writev(&device, &[IoSlice::new(&[0; VIRTIO_BYTES]), IoSlice::new(packet)])
            } else {
                let headers = coalesce::headers(run);
                let parts = iter::once(&headers[..]).chain(run.iter().map(|packet| &packet[HEADER_BYTES..]));
                writev(&device, &Vec::from_iter(parts.map(IoSlice::new)))
            };
        }
        batch.clear();
    }
}

impl IpSend for Tun {
    async fn send(&mut self, packet: Packet<Ip>) -> io::Result<()> {
        self.queue.send(packet.into_bytes()).await.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl IpRecv for Tun {
    async fn recv<'a>(
        &'a mut self,
        pool: &mut PacketBufPool,
    ) -> io::Result<impl Iterator<Item = Packet<Ip>> + 'a> {
        self.buffer.resize(VIRTIO_BYTES + usize::from(u16::MAX), 0);
        let (device, buffer) = (&self.device, &mut self.buffer);
        let mut read = |device: &Device| {
            let length = device.recv(buffer)?;
            // The link offers no offload, so the virtio header has no information.
            Ok(pooled(pool, buffer.get(VIRTIO_BYTES..length).unwrap_or_default()))
        };
        let mut packets = vec![device.async_io(Interest::READABLE, &mut read).await?];
        // A batch reaches the UDP socket together, and so in few syscalls.
        packets.extend(
            iter::from_fn(|| device.try_io(Interest::READABLE, &mut read).ok()).take(BATCH_PACKETS - 1),
        );
        Ok(packets.into_iter().filter_map(|packet| packet.try_into_ip().ok()))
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
