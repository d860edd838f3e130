//! The UDP socket, with segmentation offload in both directions.
//!
//! gotatun's own type binds again for each new key, which this process can no longer do in the host's namespace. It also drops a
//! whole batch if one peer is unreachable.

use super::tun::pooled;
use gotatun::{
    packet::{Packet, PacketBufPool},
    udp::{UdpRecv, UdpSend, UdpTransportFactory, UdpTransportFactoryParams},
};
use nix::{
    errno::Errno,
    sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
    },
};
use socket2::{Domain, Socket, Type};
use std::{
    io::{self, IoSlice, IoSliceMut},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::Range,
    os::fd::AsRawFd,
    sync::Arc,
};
use tokio::{io::Interest, net::UdpSocket};

/// The size of the socket's buffers, as in wireguard-go.
const SOCKET_BYTES: usize = 7 << 20;

/// The most datagrams in one send (the kernel's `UDP_MAX_SEGMENTS`).
const SEGMENTS_MAX: usize = 64;

/// The most bytes in one send: the largest UDP payload over IPv4.
const SEND_BYTES_MAX: usize = 65_507;

/// Binds a port on all addresses, of both families if the kernel has IPv6.
pub(super) fn bind(port: u16) -> io::Result<std::net::UdpSocket> {
    let (socket, address) = match Socket::new(Domain::IPV6, Type::DGRAM, None) {
        Ok(socket) => {
            socket.set_only_v6(false)?;
            (socket, SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))
        }
        Err(error) if error.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32) => {
            (Socket::new(Domain::IPV4, Type::DGRAM, None)?, SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))
        }
        Err(error) => return Err(error),
    };
    // Only the host's own root may exceed the system's limits.
    if setsockopt(&socket, sockopt::RcvBufForce, &SOCKET_BYTES).is_err() {
        socket.set_recv_buffer_size(SOCKET_BYTES)?;
    }
    if setsockopt(&socket, sockopt::SndBufForce, &SOCKET_BYTES).is_err() {
        socket.set_send_buffer_size(SOCKET_BYTES)?;
    }
    setsockopt(&socket, sockopt::UdpGroSegment, &true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

/// The bound socket, as gotatun's factory and sender.
#[derive(Clone)]
pub(super) struct Udp(Arc<UdpSocket>);

impl Udp {
    pub(super) fn new(socket: std::net::UdpSocket) -> io::Result<Self> {
        Ok(Self(Arc::new(UdpSocket::from_std(socket)?)))
    }

    /// Sends a [run](run_length) of datagrams with one syscall.
    async fn send_segments(&self, run: &[(Packet, SocketAddr)]) -> io::Result<()> {
        let size = u16::try_from(run[0].0.len()).map_err(io::Error::other)?;
        let send = || {
            let slices: Vec<IoSlice<'_>> = run.iter().map(|(packet, _)| IoSlice::new(packet)).collect();
            let control = [ControlMessage::UdpGsoSegments(&size)];
            let address = SockaddrStorage::from(run[0].1);
            sendmsg(self.0.as_raw_fd(), &slices, &control, MsgFlags::empty(), Some(&address))
                .map_err(io::Error::from)
        };
        self.0.async_io(Interest::WRITABLE, send).await.map(drop)
    }
}

impl UdpTransportFactory for Udp {
    type Send = Udp;
    type Recv = Receiver;

    async fn bind(&mut self, _: &UdpTransportFactoryParams) -> io::Result<(Udp, Receiver)> {
        let receiver =
            Receiver { socket: Arc::clone(&self.0), buffer: vec![0; usize::from(u16::MAX)], unread: None };
        Ok((self.clone(), receiver))
    }
}

impl UdpSend for Udp {
    type SendManyBuf = ();

    async fn send_to(&self, packet: Packet, destination: SocketAddr) -> io::Result<()> {
        self.0.send_to(&packet, destination).await.map(drop)
    }

    fn max_number_of_packets_to_send(&self) -> usize {
        2 * SEGMENTS_MAX
    }

    async fn send_many_to(&self, _: &mut (), packets: &mut Vec<(Packet, SocketAddr)>) -> io::Result<()> {
        let mut result = Ok(());
        let mut rest = packets.as_slice();
        while !rest.is_empty() {
            let (run, later) = rest.split_at(run_length(rest));
            rest = later;
            // Offload fails on a link without checksum offload, and for datagrams that need fragmentation.
            if run.len() == 1 || self.send_segments(run).await.is_err() {
                for (packet, destination) in run {
                    let sent = self.0.send_to(packet, *destination).await;
                    result = result.and(sent.map(drop));
                }
            }
        }
        packets.clear();
        result
    }

    fn local_addr(&self) -> io::Result<Option<SocketAddr>> {
        self.0.local_addr().map(Some)
    }
}

/// Counts the leading datagrams that can be sent together: they have one destination and one size, and the last may be shorter.
fn run_length(packets: &[(Packet, SocketAddr)]) -> usize {
    let (size, destination) = (packets[0].0.len(), packets[0].1);
    let most = (SEND_BYTES_MAX / size.max(1)).clamp(1, SEGMENTS_MAX);
    let continues = |pair: &&[(Packet, SocketAddr)]| {
        pair[0].0.len() == size && pair[1].1 == destination && (1..=size).contains(&pair[1].0.len())
    };
    1 + packets.windows(2).take(most - 1).take_while(continues).count()
}

/// Receives datagrams, and splits those that the kernel has merged.
pub(super) struct Receiver {
    socket: Arc<UdpSocket>,
    buffer: Vec<u8>,
    unread: Option<Segments>,
}

/// Datagrams of one sender in the buffer.
struct Segments {
    bytes: Range<usize>,
    size: usize,
    source: SocketAddr,
}

impl UdpRecv for Receiver {
    type RecvManyBuf = ();

    async fn recv_from(&mut self, pool: &mut PacketBufPool) -> io::Result<(Packet, SocketAddr)> {
        loop {
            if let Some(Segments { bytes, size, source }) = self.unread.take() {
                let end = bytes.end.min(bytes.start + size);
                self.unread = (end < bytes.end).then_some(Segments { bytes: end..bytes.end, size, source });
                return Ok((pooled(pool, &self.buffer[bytes.start..end]), source));
            }
            let (socket, buffer) = (&self.socket, &mut self.buffer);
            self.unread = socket.async_io(Interest::READABLE, || receive(socket, buffer)).await?;
        }
    }
}

/// Reads into the buffer; `None` for an empty datagram.
fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<Option<Segments>> {
    let mut slices = [IoSliceMut::new(buffer)];
    let mut control = nix::cmsg_space!(i32);
    let message = recvmsg::<SockaddrStorage>(
        socket.as_raw_fd(),
        &mut slices,
        Some(control.as_mut_slice()),
        MsgFlags::empty(),
    )?;
    let size = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::UdpGroSegments(size) => usize::try_from(size).ok().filter(|&size| size > 0),
        _ => None,
    });
    let source = message.address.as_ref().and_then(source).filter(|_| message.bytes > 0);
    Ok(source.map(|source| Segments { bytes: 0..message.bytes, size: size.unwrap_or(message.bytes), source }))
}

/// Converts a sender's address. A dual-stack socket maps IPv4 addresses to IPv6.
fn source(address: &SockaddrStorage) -> Option<SocketAddr> {
    let ipv4 = address.as_sockaddr_in().map(|&address| SocketAddr::from(address));
    let mut source = ipv4.or_else(|| address.as_sockaddr_in6().map(|&address| SocketAddr::from(address)))?;
    source.set_ip(source.ip().to_canonical());
    Some(source)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns datagrams by size and destination port, each filled with its index.
    fn datagrams(list: &[(usize, u16)]) -> Vec<(Packet, SocketAddr)> {
        let pool: PacketBufPool = PacketBufPool::new(1);
        let datagram = |(&(size, port), index): (&(usize, u16), u8)| {
            (pooled(&pool, &vec![index; size]), SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        };
        list.iter().zip(0..=u8::MAX).map(datagram).collect()
    }

    #[test]
    fn a_run_has_one_destination_and_ends_with_a_shorter_datagram() {
        assert_eq!(run_length(&datagrams(&[(100, 1), (100, 1), (40, 1), (40, 1)])), 3);
        assert_eq!(run_length(&datagrams(&[(100, 1), (100, 2)])), 1);
        assert_eq!(run_length(&datagrams(&[(100, 1), (101, 1)])), 1);
        assert_eq!(run_length(&datagrams(&[(100, 1); 100])), SEGMENTS_MAX);
        assert_eq!(run_length(&datagrams(&[(9000, 1); 10])), 7);
    }

    #[tokio::test]
    async fn a_batch_arrives_as_single_datagrams_despite_a_bad_destination() {
        let mut udp = Udp::new(bind(0).unwrap()).unwrap();
        let port = udp.0.local_addr().unwrap().port();
        let params = UdpTransportFactoryParams { addr: None, port, fwmark: None };
        let (sender, mut receiver) = udp.bind(&params).await.unwrap();
        // The kernel rejects port 0.
        let list = [(100, 0), (1400, port), (1400, port), (40, port), (9000, port)];
        assert!(sender.send_many_to(&mut (), &mut datagrams(&list)).await.is_err());
        let mut pool: PacketBufPool = PacketBufPool::new(1);
        for (sent, address) in datagrams(&list).into_iter().skip(1) {
            let (received, source) = receiver.recv_from(&mut pool).await.unwrap();
            assert_eq!((&received[..], source), (&sent[..], address));
        }
    }
}
