//! Datagrams that show what does and does not reach a socket.

use anyhow::{Context, Result};
use std::{
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    path::Path,
    time::Duration,
};
use tests::cluster::inside;

const SENTINEL: &str = "sentinel";

/// The time that a datagram may take on a working path.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A receiver, and a sender with a working path to it.
pub struct Probe {
    sender: UdpSocket,
    receiver: UdpSocket,
    /// The receiver's address.
    pub addr: SocketAddr,
}

impl Probe {
    /// Opens the sender in the network namespace `from`, and the receiver in `to`, which has `address`.
    pub fn open(from: &Path, to: &Path, address: Ipv4Addr) -> Result<Self> {
        let receiver = udp_socket(to)?;
        receiver.set_read_timeout(Some(TIMEOUT))?;
        let addr = SocketAddr::from((address, receiver.local_addr()?.port()));
        Ok(Self { sender: udp_socket(from)?, receiver, addr })
    }

    pub fn send(&self, message: &str) -> Result<()> {
        self.sender.send_to(message.as_bytes(), self.addr)?;
        Ok(())
    }

    /// Sends a sentinel, and returns the datagrams that arrive before it.
    pub fn received(&self) -> Result<Vec<String>> {
        self.send(SENTINEL)?;
        let (mut messages, mut buffer) = (Vec::new(), [0; 256]);
        loop {
            let length = self.receiver.recv(&mut buffer);
            let length =
                length.with_context(|| format!("no sentinel reached {}, only {messages:?}", self.addr))?;
            let message = String::from_utf8_lossy(&buffer[..length]).into_owned();
            if message == SENTINEL {
                return Ok(messages);
            }
            messages.push(message);
        }
    }

    /// Returns whether anything arrives when `socket` sends a packet to an address repeatedly.
    pub fn is_reached_by(&self, socket: &UdpSocket, packet: &[u8], to: SocketAddr) -> Result<bool> {
        self.received()?;
        // A packet that one sentinel overtakes arrives before a later one.
        for _ in 0..20 {
            socket.send_to(packet, to)?;
            if !self.received()?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Opens a socket on an ephemeral port in a network namespace.
pub fn udp_socket(namespace: &Path) -> Result<UdpSocket> {
    Ok(inside(namespace, || UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)))??)
}
