//! The common interface of kernel and userspace devices.

use crate::{Error, Launch, PrivateKey, kernel::Kernel, protocol::Request, userspace::Userspace};
use ipnet::IpNet;
use proto::model::TunnelKey;
use serde::{Deserialize, Serialize};
use std::{
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::Duration,
};

/// The configuration of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// Its public key.
    pub key: TunnelKey,
    /// Its UDP address. `None` keeps the present one, which may have been learned from its packets.
    pub endpoint: Option<SocketAddr>,
    /// Its only allowed address inside the tunnel.
    pub address: Ipv4Addr,
    /// The interval of keepalives in seconds. With zero there are none, and only traffic starts a handshake.
    pub keepalive: u16,
}

/// The observed state of a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerState {
    /// Its public key.
    pub key: TunnelKey,
    /// Its configured or learned UDP address.
    pub endpoint: Option<SocketAddr>,
    /// Its allowed addresses inside the tunnel.
    pub allowed: Vec<IpNet>,
    /// The interval of keepalives in seconds; zero is off.
    pub keepalive: u16,
    /// The age of the last handshake. A userspace device forgets it when the session expires, after 3 minutes.
    pub last_handshake: Option<Duration>,
    /// Bytes received from it.
    pub rx_bytes: u64,
    /// Bytes sent to it.
    pub tx_bytes: u64,
}

/// The observed state of a device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Its public key; `None` until it is configured.
    pub key: Option<TunnelKey>,
    /// Its UDP port.
    pub port: u16,
    /// Its peers, in no particular order.
    pub peers: Vec<PeerState>,
}

/// A handle on a WireGuard device. Dropping it leaves the device running.
#[derive(Debug)]
pub struct Device(Implementation);

#[derive(Debug)]
enum Implementation {
    Kernel(Kernel),
    Userspace(Userspace),
}

impl Device {
    /// Opens a link of the kernel in the calling thread's network namespace, which the handle keeps alive.
    pub fn kernel(name: &str) -> Result<Device, Error> {
        Kernel::open(name).map(|kernel| Device(Implementation::Kernel(kernel)))
    }

    /// Starts a userspace process, and stops one that has the same socket. On return its link is in the underlay: down, without
    /// an address, and with an MTU of 1500. The process exits when the link is deleted, and the link disappears with the process.
    pub async fn spawn(launch: Launch<'_>) -> Result<Device, Error> {
        Userspace::spawn(launch).await.map(|process| Device(Implementation::Userspace(process)))
    }

    /// Returns the userspace device that listens on a control socket. If there is none, stale files are removed.
    pub async fn adopt(socket: &Path) -> Result<Option<Device>, Error> {
        Ok(Userspace::adopt(socket).await?.map(|process| Device(Implementation::Userspace(process))))
    }

    /// Returns whether it is a userspace process.
    pub fn is_userspace(&self) -> bool {
        matches!(self.0, Implementation::Userspace(_))
    }

    /// Sets the key and the port. It is idempotent: the same key keeps all sessions. A userspace device cannot change its port.
    pub async fn configure(&self, key: &PrivateKey, port: u16) -> Result<(), Error> {
        match &self.0 {
            Implementation::Kernel(kernel) => kernel.configure(key, port).await,
            Implementation::Userspace(process) => {
                process.change(&Request::Configure { key: key.clamped(), port }).await
            }
        }
    }

    /// Adds or updates peers of a configured device, and keeps their sessions.
    pub async fn put_peers(&self, peers: &[Peer]) -> Result<(), Error> {
        match &self.0 {
            Implementation::Kernel(kernel) => kernel.put_peers(peers).await,
            Implementation::Userspace(process) => process.change(&Request::PutPeers(peers.to_vec())).await,
        }
    }

    /// Removes peers. Unknown keys are ignored.
    pub async fn remove_peers(&self, keys: &[TunnelKey]) -> Result<(), Error> {
        match &self.0 {
            Implementation::Kernel(kernel) => kernel.remove_peers(keys).await,
            Implementation::Userspace(process) => process.change(&Request::RemovePeers(keys.to_vec())).await,
        }
    }

    /// Reads the key, the port and all peers.
    pub async fn state(&self) -> Result<State, Error> {
        match &self.0 {
            Implementation::Kernel(kernel) => kernel.state().await,
            Implementation::Userspace(process) => process.state().await,
        }
    }

    /// Stops a userspace process, and waits until its link, port and files are gone. The caller deletes a link of the kernel.
    pub async fn stop(self) -> Result<(), Error> {
        match self.0 {
            Implementation::Kernel(_) => Ok(()),
            Implementation::Userspace(process) => process.stop().await,
        }
    }
}
