//! The Linux bridge of a local network, and the ports that connect containers to it.

use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use proto::model::NetworkId;
use serde::{Deserialize, Serialize};

use super::InterfaceAddress;
use super::uplink::fnv1a;
use crate::macvlan::mac_of;
use crate::overlay::{Interface, Mac};

/// A bridge in the host's namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bridge {
    /// Its interface name.
    pub name: String,
    /// The IPv4 gateway, with the subnet's prefix length.
    pub ipv4: Ipv4Net,
    /// The IPv6 gateway, with the subnet's prefix length.
    pub ipv6: Option<Ipv6Net>,
    /// Its MTU; `None` for that of the node-local network.
    pub mtu: Option<u16>,
    /// Whether its containers reach only each other.
    pub internal: bool,
    /// Whether its containers can connect to each other.
    pub icc: bool,
    /// Whether outbound packets get the host's address.
    pub masquerade: bool,
}

impl Bridge {
    /// Returns its addresses, IPv4 first.
    pub fn gateways(&self) -> impl Iterator<Item = IpNet> + use<> {
        [IpNet::V4(self.ipv4)].into_iter().chain(self.ipv6.map(IpNet::V6))
    }

    /// Returns its MAC address. Without a fixed one, a bridge takes that of a port, and changes it as ports come and go.
    pub fn mac(&self) -> Mac {
        mac_of(self.ipv4.addr())
    }
}

/// A container's interface in a bridge, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BridgePort {
    /// The bridge's network.
    pub network: NetworkId,
    /// The container's end of the veth pair.
    pub interface: Interface,
    /// Its addresses, IPv4 first.
    pub addresses: Vec<InterfaceAddress>,
    /// Its MAC address.
    pub mac: Mac,
    /// Whether the network is internal.
    pub internal: bool,
    /// Whether the container has a `host-gateway` entry.
    pub host_access: bool,
}

impl BridgePort {
    /// Returns the name of the host's end. Monitoring tools and network managers skip `veth*`.
    pub fn link(&self, task: &str) -> String {
        format!("veth{:011x}", fnv1a(format!("{task}{}", self.network).as_bytes()) >> 20)
    }
}

/// Returns the nftables keyword of an address family.
pub(super) fn family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ip" } else { "ip6" }
}
