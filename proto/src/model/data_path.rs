//! The transport of container traffic between nodes: VXLAN, optionally inside WireGuard.

use super::{NodeId, Timestamp};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::{IpAddr, Ipv4Addr},
};

/// The default data path port, that of VXLAN (RFC 7348, 5).
pub const DATA_PATH_PORT: u16 = 4789;

/// The default port of WireGuard when a running cluster is switched, because VXLAN still has the data path port then.
pub const WIREGUARD_PORT: u16 = 51820;

/// The first address of the subnet of tunnel addresses, a /8. It exists only in the nodes' underlay namespaces.
pub const TUNNEL_BASE: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 0);

/// The highest host index in that subnet.
pub const TUNNEL_INDEX_MAX: u32 = 0x00ff_fffe;

/// Returns the smallest path MTU that leaves containers 1280 bytes. VXLAN takes 50, WireGuard 60, and IPv6 20 more.
pub const fn path_mtu_min(is_encrypted: bool, is_ipv6: bool) -> u16 {
    1330 + if is_encrypted { 60 } else { 0 } + if is_ipv6 { 20 } else { 0 }
}

/// The cluster's data path settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataPathSpec {
    /// The UDP port of VXLAN; fixed at init.
    pub port: u16,
    /// Whether traffic is to be encrypted. [`Encryption::stage`] has the progress.
    pub encrypted: bool,
    /// The UDP port of WireGuard; `None` is `port` at init, and [`WIREGUARD_PORT`] in a running cluster.
    pub wireguard_port: Option<u16>,
    /// Raised to replace all nodes' keys.
    pub key_epoch: u64,
    /// The largest IP packet between nodes, in bytes; `None` leaves it to each node's interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u16>,
    /// Whether a user has chosen traffic in clear.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_encryption_declined: bool,
}

/// The state of encryption, while it is on or being turned on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encryption {
    /// The stage.
    pub stage: EncryptionStage,
    /// The UDP port of WireGuard on every node.
    pub port: u16,
    /// The largest MTU of containers: the smallest [`TunnelDevice::mtu`]. `None` until a node has reported.
    pub mtu: Option<u16>,
    /// The start of the stage.
    pub since: Timestamp,
}

/// A stage of turning encryption on. A cluster that is created with encryption starts at the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EncryptionStage {
    /// Nodes create their devices and handshake. Traffic is not encrypted yet.
    Connecting,
    /// Nodes lower the MTUs of their networks. Traffic is not encrypted yet.
    LoweringMtu,
    /// VXLAN runs inside WireGuard only.
    On,
}

/// An X25519 public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TunnelKey(pub [u8; 32]);

/// A node's WireGuard device, as the node reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelDevice {
    /// Its public key.
    pub key: TunnelKey,
    /// Whether it is a userspace process, because the kernel has no WireGuard.
    pub userspace: bool,
    /// The largest MTU of containers that the node's link allows under VXLAN and WireGuard.
    pub mtu: u16,
    /// The [`DataPathSpec::key_epoch`] for which the key was generated.
    pub key_epoch: u64,
}

/// A node's registered WireGuard device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTunnel {
    /// The host index of its [tunnel address](tunnel_address), from 1.
    pub index: u32,
    /// The device.
    pub device: TunnelDevice,
}

/// The data path configuration of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataPath {
    /// The UDP port of VXLAN.
    pub port: u16,
    /// The WireGuard configuration; `None` while encryption is off.
    pub encryption: Option<TunnelConfig>,
    /// The cluster's [`DataPathSpec::mtu`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path_mtu: Option<u16>,
}

/// The WireGuard configuration of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelConfig {
    /// The stage.
    pub stage: EncryptionStage,
    /// The UDP port on every node.
    pub port: u16,
    /// The largest MTU of containers; `None` leaves it to the node's link.
    pub mtu: Option<u16>,
    /// The node replaces a key of an earlier epoch.
    pub key_epoch: u64,
    /// All nodes with a registered key, including this one.
    pub peers: BTreeMap<NodeId, TunnelPeer>,
}

/// A WireGuard peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelPeer {
    /// The host index of its [tunnel address](tunnel_address).
    pub index: u32,
    /// Its public key.
    pub key: TunnelKey,
    /// Its data path address.
    pub addr: IpAddr,
}

/// A node's report on its WireGuard device.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TunnelReport {
    /// The device; `None` if it cannot be created.
    pub device: Option<TunnelDevice>,
    /// The reason why the configuration is not fully applied.
    pub error: Option<String>,
    /// The last stage that is fully applied.
    pub stage: Option<EncryptionStage>,
    /// The [`TunnelConfig::mtu`] that is applied.
    pub mtu: Option<u16>,
    /// The peers with a completed handshake. Empty from [`EncryptionStage::On`].
    pub connected: BTreeSet<NodeId>,
}

/// Returns the address of a node inside the WireGuard network.
pub fn tunnel_address(index: u32) -> Ipv4Addr {
    Ipv4Addr::from(u32::from(TUNNEL_BASE) | (index & 0x00ff_ffff))
}

impl fmt::Display for EncryptionStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            EncryptionStage::Connecting => "connecting",
            EncryptionStage::LoweringMtu => "lowering MTU",
            EncryptionStage::On => "on",
        })
    }
}

impl fmt::Display for TunnelKey {
    /// Writes base64, as `wg` does.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&STANDARD.encode(self.0))
    }
}

impl Default for DataPathSpec {
    fn default() -> Self {
        Self {
            port: DATA_PATH_PORT,
            encrypted: false,
            wireguard_port: None,
            key_epoch: 0,
            mtu: None,
            is_encryption_declined: false,
        }
    }
}

impl DataPathSpec {
    /// Returns whether all settings have their defaults.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Default for DataPath {
    fn default() -> Self {
        Self { port: DATA_PATH_PORT, encryption: None, path_mtu: None }
    }
}
