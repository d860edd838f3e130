//! The sockets of the failure detector, one in each sandbox.
//!
//! They are ping sockets, which receive only the replies to their own requests. A raw socket would also get the ICMP packets of
//! containers, which could fill its buffer. The caller polls them, because a wake-up for each reply costs more than the probe.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::{fs, io, iter};

use nix::sys::socket::SockType;
use nix::unistd::getegid;
use proto::model::NetworkId;
use tracing::{debug, warn};
use worker_core::overlay::failure_detector::Target;
use worker_core::overlay::probes::echo_request;

use crate::overlay::overlays::Overlays;
use crate::overlay::probes::icmp_socket;
use crate::overlay::settle::Overlay;

/// The most replies that one poll reads from a socket.
const REPLIES_MAX: usize = 4096;

/// The sockets of some networks. They keep their namespaces alive, so they must not be held for long.
#[derive(Debug, Default)]
pub struct EchoSockets(BTreeMap<NetworkId, Arc<UdpSocket>>);

impl EchoSockets {
    /// Sends a probe. Returns `false` if the network has no socket.
    pub fn send(&self, (network, address): Target) -> bool {
        let Some(socket) = self.0.get(&network) else { return false };
        // Without a route, containers cannot reach the peer either.
        if let Err(error) = socket.send_to(&echo_request(0), (address, 0)) {
            debug!(%network, %address, %error, "cannot send a data path probe");
        }
        true
    }

    /// Returns the senders of the replies that have arrived.
    pub fn replies(&self) -> impl Iterator<Item = Target> {
        self.0.iter().flat_map(|(&network, socket)| {
            let next = move || match socket.recv_from(&mut [0; 8]) {
                Ok((_, SocketAddr::V4(from))) => Some((network, *from.ip())),
                _ => None,
            };
            iter::from_fn(next).take(REPLIES_MAX)
        })
    }
}

impl Overlays {
    /// Returns sockets with these source addresses, for the networks that are set up.
    pub async fn echo_sockets(&self, sources: &BTreeMap<NetworkId, Ipv4Addr>) -> EchoSockets {
        let mut sockets = BTreeMap::new();
        for (network, entry) in self.entries() {
            let Some(&source) = sources.get(&network) else { continue };
            let mut overlay = entry.lock().await;
            match overlay.echo_socket(source).await {
                Ok(socket) => sockets.extend(socket.map(|socket| (network, socket))),
                // The sandbox does not have the address yet.
                Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {}
                Err(error) => {
                    if overlay.echo.error.replace(error.to_string()).is_none() {
                        warn!(%network, %error, "cannot open a ping socket; only managers can remove unreachable backends");
                    }
                }
            }
        }
        EchoSockets(sockets)
    }
}

/// The socket of one sandbox.
#[derive(Debug, Default)]
pub(crate) struct Echo {
    socket: Option<(Ipv4Addr, Arc<UdpSocket>)>,
    /// Why it cannot be opened.
    pub(crate) error: Option<String>,
}

impl Overlay {
    async fn echo_socket(&mut self, source: Ipv4Addr) -> io::Result<Option<Arc<UdpSocket>>> {
        let Some(sandbox) = &self.sandbox else { return Ok(None) };
        if self.echo.socket.as_ref().is_none_or(|(bound, _)| *bound != source) {
            let socket = sandbox.namespace.run(move || open(source)).await.map_err(io::Error::other)??;
            self.echo = Echo { socket: Some((source, Arc::new(socket))), error: None };
        }
        Ok(self.echo.socket.as_ref().map(|(_, socket)| socket.clone()))
    }
}

/// Opens a ping socket in the thread's namespace. By default, not even root may do so (icmp(7)).
fn open(source: Ipv4Addr) -> io::Result<UdpSocket> {
    fs::write("/proc/sys/net/ipv4/ping_group_range", format!("{0} {0}", getegid()))?;
    icmp_socket(SockType::Datagram, source).map(UdpSocket::from)
}
