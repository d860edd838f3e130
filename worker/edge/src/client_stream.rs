//! A client's socket, below TLS: its admission, its PROXY protocol header, and its lingering close.

use crate::{
    activity::Activity,
    shared::{Shared, lock},
};
use bytes::{Buf, Bytes};
use std::{
    collections::hash_map::Entry,
    io::{self, IoSlice},
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf},
    net::TcpStream,
    runtime::Handle,
    sync::OwnedSemaphorePermit,
    time::{Sleep, sleep},
};
use worker_core::edge::{
    forwarded::{client_key, is_listed},
    proxy_protocol,
};

/// A connection's share of the limit on connections, and of its thread's load.
pub(crate) struct Slot {
    pub _permit: OwnedSemaphorePermit,
    pub _runtime: Arc<Handle>,
}

/// An admitted connection. It counts against the limits for as long as it is open, also as a tunnel.
pub(crate) struct ClientStream {
    /// The socket's peer, or the client that its PROXY protocol header names.
    pub peer: IpAddr,
    /// Whether `peer` was a trusted proxy when it connected.
    pub is_trusted: bool,
    pub activity: Arc<Activity>,
    socket: TcpStream,
    /// The bytes that were read together with the PROXY protocol header.
    buffered: Bytes,
    linger_time: Duration,
    /// The end of the lingering close, once it has started.
    linger: Option<Pin<Box<Sleep>>>,
    _slots: (Slot, Option<AddressSlot>),
}

impl ClientStream {
    /// Identifies and counts the client. Returns `None` if the connection is rejected or has ended.
    pub async fn admit(
        shared: &Arc<Shared>,
        mut socket: TcpStream,
        mut peer: IpAddr,
        slot: Slot,
    ) -> Option<Self> {
        socket.set_nodelay(true).ok()?;
        let mut buffered = Bytes::new();
        if uses_proxy_protocol(shared) && is_trusted(shared, peer) {
            (peer, buffered) = read_proxy_header(shared, &mut socket, peer).await?;
        }
        let is_trusted = is_trusted(shared, peer);
        let address_slot = if is_trusted { None } else { Some(AddressSlot::take(shared, peer)?) };
        Some(Self {
            peer,
            is_trusted,
            activity: Arc::default(),
            socket,
            buffered,
            linger_time: shared.limits.linger,
            linger: None,
            _slots: (slot, address_slot),
        })
    }
}

fn uses_proxy_protocol(shared: &Shared) -> bool {
    shared.table.load().options.proxy_protocol
}

fn is_trusted(shared: &Shared, peer: IpAddr) -> bool {
    is_listed(&shared.table.load().options.trusted_proxies, peer)
}

/// Returns the client, and the bytes after the header.
async fn read_proxy_header(shared: &Shared, socket: &mut TcpStream, peer: IpAddr) -> Option<(IpAddr, Bytes)> {
    let mut bytes: Vec<u8> = Vec::new();
    loop {
        match proxy_protocol::parse(&bytes) {
            Ok(Some(header)) => {
                return Some((header.source.unwrap_or(peer), bytes.split_off(header.length).into()));
            }
            Ok(None) => bytes.reserve(256),
            Err(error) => {
                shared.rejections.log(format_args!("rejected a connection from {peer}: {error}"));
                return None;
            }
        }
        if socket.read_buf(&mut bytes).await.ok()? == 0 {
            return None;
        }
    }
}

/// One of the connections that a client may have.
struct AddressSlot {
    shared: Arc<Shared>,
    key: IpAddr,
}

impl AddressSlot {
    fn take(shared: &Arc<Shared>, peer: IpAddr) -> Option<Self> {
        let (key, limit) = (client_key(peer), shared.limits.connections_per_address);
        let count = *lock(&shared.addresses).entry(key).and_modify(|count| *count += 1).or_insert(1);
        let slot = Self { shared: shared.clone(), key };
        if count > limit {
            shared.rejections.log(format_args!("rejected a connection from {peer}: it already has {limit}"));
            return None;
        }
        Some(slot)
    }
}

impl Drop for AddressSlot {
    fn drop(&mut self) {
        let mut addresses = lock(&self.shared.addresses);
        if let Entry::Occupied(mut count) = addresses.entry(self.key) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.buffered.is_empty() {
            return Pin::new(&mut this.socket).poll_read(cx, buffer);
        }
        let length = this.buffered.len().min(buffer.remaining());
        buffer.put_slice(&this.buffered[..length]);
        this.buffered.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.socket).poll_write_vectored(cx, slices);
        this.activity.record_write(written.is_pending());
        written
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(cx)
    }

    /// Sends a FIN, and then discards the client's data until its own FIN or for the linger time.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.linger.is_none() {
            ready!(Pin::new(&mut this.socket).poll_shutdown(cx))?;
        }
        let linger = this.linger.get_or_insert_with(|| Box::pin(sleep(this.linger_time)));
        let mut discarded = [0u8; 4096];
        while linger.as_mut().poll(cx).is_pending() {
            let mut buffer = ReadBuf::new(&mut discarded);
            ready!(Pin::new(&mut this.socket).poll_read(cx, &mut buffer))?;
            if buffer.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}
