//! How VXLAN packets travel between nodes: in clear, or inside WireGuard.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use proto::model::data_path::path_mtu_min;
use proto::model::{DataPath, EncryptionStage, NetworkPeer, NodeId, TunnelConfig, tunnel_address};

/// The smallest MTU of a network, in bytes: IPv6 needs it (RFC 8200, 5).
pub const MTU_MIN: u32 = 1280;

/// The overhead of VXLAN over IPv4, in bytes: Ethernet 14, VXLAN 8, UDP 8, IPv4 20.
pub const VXLAN_OVERHEAD: u32 = 50;

/// The overhead of WireGuard over IPv4, in bytes: header 16, authentication tag 16, UDP 8, IPv4 20.
const WIREGUARD_OVERHEAD: u32 = 60;

/// The bytes by which an IPv6 header is longer than an IPv4 header.
const IPV6_EXTRA: u32 = 20;

/// The part of the data path that the sandboxes depend on. Clones are cheap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transport {
    /// The UDP port of VXLAN.
    pub port: u16,
    /// The cluster's MTU, from the stage at which networks must leave room for WireGuard.
    mtu_max: Option<u32>,
    /// The cluster's setting for the MTU between nodes, in bytes.
    path_mtu: Option<u32>,
    /// The tunnel addresses of the nodes with a key, while traffic is encrypted.
    addresses: Option<Arc<BTreeMap<NodeId, Ipv4Addr>>>,
}

impl Transport {
    /// Derives it from a node's data path.
    pub fn of(data_path: &DataPath) -> Self {
        let from = |stage| data_path.encryption.as_ref().filter(|config| config.stage >= stage);
        let mtu_max = |config: &TunnelConfig| config.mtu.map_or(u32::MAX, u32::from).max(MTU_MIN);
        let addresses = |config: &TunnelConfig| {
            Arc::new(config.peers.iter().map(|(node, peer)| (*node, tunnel_address(peer.index))).collect())
        };
        Self {
            port: data_path.port,
            mtu_max: from(EncryptionStage::LoweringMtu).map(mtu_max),
            path_mtu: data_path.path_mtu.map(u32::from),
            addresses: from(EncryptionStage::On).map(addresses),
        }
    }

    /// Returns whether VXLAN runs inside WireGuard.
    pub fn is_encrypted(&self) -> bool {
        self.addresses.is_some()
    }

    /// Returns the tunnel addresses of the nodes with a key, while traffic is encrypted.
    pub fn tunnel_addresses(&self) -> Option<&BTreeMap<NodeId, Ipv4Addr>> {
        self.addresses.as_deref()
    }

    /// Returns whether MTUs leave room for WireGuard or for a smaller path.
    pub(super) fn is_mtu_lowered(&self) -> bool {
        self.mtu_max.is_some() || self.path_mtu.is_some()
    }

    /// Returns a link's MTU, limited by the cluster's setting. The setting never takes a network below [`MTU_MIN`].
    pub fn path_mtu(&self, address: IpAddr, link_mtu: u32, is_encrypted: bool) -> u32 {
        let min = u32::from(path_mtu_min(is_encrypted, address.is_ipv6()));
        self.path_mtu.map_or(link_mtu, |mtu| link_mtu.min(mtu.max(min)))
    }

    /// Returns the bytes that the tunnels add to a container's packet.
    pub fn overhead(&self, address: IpAddr) -> u32 {
        VXLAN_OVERHEAD + ipv6_extra(address) + if self.is_encrypted() { WIREGUARD_OVERHEAD } else { 0 }
    }

    /// Returns the largest MTU of a network on a node with this data path address and link MTU.
    pub fn mtu(&self, address: IpAddr, link_mtu: u32) -> u32 {
        let link_mtu = self.path_mtu(address, link_mtu, self.mtu_max.is_some());
        match self.mtu_max {
            Some(mtu_max) => wireguard_mtu(address, link_mtu).saturating_sub(VXLAN_OVERHEAD).min(mtu_max),
            None => link_mtu.saturating_sub(VXLAN_OVERHEAD + ipv6_extra(address)),
        }
    }

    /// Returns the address to which `me` sends a peer's VXLAN packets. With encryption, there is none unless both have a key.
    pub(super) fn destination(&self, me: NodeId, peer: &NetworkPeer) -> Option<IpAddr> {
        let Some(addresses) = &self.addresses else { return Some(peer.data_path) };
        addresses.get(&peer.node).filter(|_| addresses.contains_key(&me)).copied().map(IpAddr::V4)
    }
}

impl Default for Transport {
    fn default() -> Self {
        Self::of(&DataPath::default())
    }
}

/// Returns the MTU of the WireGuard device of a node with this data path address and link MTU.
pub fn wireguard_mtu(address: IpAddr, link_mtu: u32) -> u32 {
    link_mtu.saturating_sub(WIREGUARD_OVERHEAD + ipv6_extra(address))
}

fn ipv6_extra(address: IpAddr) -> u32 {
    if address.is_ipv6() { IPV6_EXTRA } else { 0 }
}
