//! What a container is given: a namespace, and the addresses of its link.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::bridge::BridgePort;

/// An address on a container's link, with the gateway all its traffic takes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InterfaceAddress {
    /// The address.
    pub address: IpAddr,
    /// The prefix length of the network the address is from.
    pub prefix: u8,
    /// Where the default route of this family leads.
    pub gateway: IpAddr,
}

/// What a container may reach by its link besides what lies outside of the node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Containers of the node that may do so too, and they it.
    pub siblings: bool,
    /// The host itself, at the address of its end of the uplink.
    pub host: bool,
    /// Whether the node's metrics endpoint stays closed despite node access.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hides_metrics: bool,
}

impl Access {
    /// That of a container whose only network is the node's own.
    pub const SIBLINGS: Self = Self { siblings: true, host: false, hides_metrics: false };
}

/// The bit of a link group for [`Access::siblings`].
pub(super) const SIBLINGS_BIT: u32 = 1;
/// The bit of a link group for [`Access::host`].
pub(super) const HOST_BIT: u32 = 2;
/// The bit of a link group for a container that the host has routes to.
pub(super) const ROUTED_BIT: u32 = 4;

/// The bit of a link group for [`Access::hides_metrics`].
pub(super) const HIDES_METRICS_BIT: u32 = 8;
/// Returns the link groups that have a bit, as an nftables set.
pub(super) fn groups_with(bit: u32) -> String {
    let all = 0..=(SIBLINGS_BIT | HOST_BIT | ROUTED_BIT | HIDES_METRICS_BIT);
    let groups: Vec<String> = all.filter(|group| group & bit != 0).map(|group| group.to_string()).collect();
    format!("{{ {} }}", groups.join(", "))
}

/// A container's place in the network; a ledger on disk keeps it across restarts of the daemon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// The task's id.
    pub task: String,
    /// The file the container's namespace is bound to.
    pub netns: PathBuf,
    /// Its addresses in the node-local network, which is then `eth0`.
    pub addresses: Vec<InterfaceAddress>,
    /// What `eth0` leads to besides.
    #[serde(default)]
    pub access: Access,
    /// Whether it leads out by another network than the node's own.
    #[serde(default)]
    pub has_other_way_out: bool,
    /// The addresses at which the host reaches the container through `eth0`: that of `eth0` itself, and those in local
    /// networks. Published TCP ports lead to the first. Empty for service tasks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routed: Vec<Ipv4Addr>,
    /// Its interfaces in Linux bridges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bridges: Vec<BridgePort>,
}

impl Attachment {
    /// Returns the group of the sandbox's end of the link, which the rules match.
    pub fn link_group(&self) -> u32 {
        let bits = [
            (SIBLINGS_BIT, self.access.siblings),
            (HOST_BIT, self.access.host),
            (ROUTED_BIT, !self.routed.is_empty()),
            (HIDES_METRICS_BIT, self.access.hides_metrics),
        ];
        bits.into_iter().filter(|(_, is_set)| *is_set).map(|(bit, _)| bit).sum()
    }

    /// Returns the routed addresses of other interfaces, each with the address of `eth0` as its next hop.
    pub fn indirect_routes(&self) -> Vec<(IpAddr, IpAddr)> {
        let Some(next_hop) = self.ipv4() else { return Vec::new() };
        let others = self.routed.iter().filter(|address| **address != next_hop);
        others.map(|address| (IpAddr::V4(*address), IpAddr::V4(next_hop))).collect()
    }

    /// Returns the addresses whose gateways are the default routes, and which receive published ports: those in the node-local
    /// network, or else the first of each family in a bridge that is not internal.
    pub fn external_addresses(&self) -> Vec<InterfaceAddress> {
        if !self.addresses.is_empty() {
            return self.addresses.clone();
        }
        let bridged = || self.bridges.iter().filter(|port| !port.internal).flat_map(|port| &port.addresses);
        let first = |is_ipv4| bridged().find(|held| held.address.is_ipv4() == is_ipv4).cloned();
        [true, false].into_iter().filter_map(first).collect()
    }

    /// Whether the host has a route to the interface that receives published ports.
    pub(super) fn has_host_route(&self) -> bool {
        !self.routed.is_empty() || (self.addresses.is_empty() && !self.bridges.is_empty())
    }

    /// Whether the container reaches anything outside of the cluster.
    pub fn has_way_out(&self) -> bool {
        !self.external_addresses().is_empty() || self.has_other_way_out
    }

    /// Returns the container's IPv4 address.
    pub fn ipv4(&self) -> Option<Ipv4Addr> {
        self.addresses.iter().find_map(|held| match held.address {
            IpAddr::V4(address) => Some(address),
            IpAddr::V6(_) => None,
        })
    }

    /// Returns the container's IPv6 address.
    pub fn ipv6(&self) -> Option<Ipv6Addr> {
        self.addresses.iter().find_map(|held| match held.address {
            IpAddr::V4(_) => None,
            IpAddr::V6(address) => Some(address),
        })
    }
}
