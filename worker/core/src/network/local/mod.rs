//! Local networks: user-defined networks that exist on one node, without managers.
//!
//! A bridge network is a Linux bridge. The others, and bridge networks without one, use the data path of the cluster's
//! drivers, with tables that the node builds itself.

mod bridge_options;
mod error;
mod pool;
mod registry;
mod request;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use proto::model::{
    Ipv4Pool, Ipv6Pool, NetworkId, NetworkInfo, NetworkPeer, NetworkSpec, NetworkTable, NodeId, NodeLease,
    Timestamp,
};
use proto::wire;
use serde::{Deserialize, Serialize};

use super::{Bridge, InterfaceAddress};

pub use error::LocalNetworkError;
pub use pool::{AddressPool, AddressPoolError};
pub use registry::{LocalNetworks, Member};
pub use request::{Surroundings, create};

/// The only peer in the table of a local network. A node's ID changes when it joins or leaves a cluster, so nothing in the
/// network's sandbox may depend on it.
pub const LOCAL_PEER: NodeId = NodeId::from_bits(0);

/// The predefined networks and their drivers. The ID of each is its name.
pub const PREDEFINED: [(&str, &str); 3] = [("bridge", "bridge"), ("host", "host"), ("none", "null")];

/// A local network, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalNetwork {
    /// Its ID.
    pub id: NetworkId,
    /// The time of its creation.
    pub created_at: Timestamp,
    /// The request.
    pub spec: NetworkSpec,
    /// The driver options, as requested.
    pub options: BTreeMap<String, String>,
    /// Addresses that no container gets, by name.
    pub reserved: BTreeMap<String, IpAddr>,
    /// The allocated IPv4 pool.
    pub ipv4: Ipv4Pool,
    /// The allocated IPv6 pool.
    pub ipv6: Option<Ipv6Pool>,
    /// Whether the host gets routes to the members of a sandbox. It gets none that would shadow one of its own routes.
    pub is_routed: bool,
    /// The name of its Linux bridge. A bridge network without one is routed in a sandbox.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bridge_name: Option<String>,
    /// The range of dynamic IPv6 addresses, if it is not the whole subnet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6_range: Option<Ipv6Net>,
}

impl LocalNetwork {
    /// Returns its Linux bridge.
    pub fn bridge(&self) -> Option<Bridge> {
        Some(Bridge {
            name: self.bridge_name.clone()?,
            ipv4: Ipv4Net::new_assert(self.ipv4.gateway, self.ipv4.subnet.prefix_len()),
            ipv6: self.ipv6.map(|pool| Ipv6Net::new_assert(pool.gateway, pool.subnet.prefix_len())),
            mtu: self.spec.mtu,
            internal: self.spec.internal,
            icc: !bridge_options::is_off(self, bridge_options::ICC),
            masquerade: !bridge_options::is_off(self, bridge_options::MASQUERADE),
        })
    }

    /// Returns a container's addresses in the Linux bridge, if the network has one.
    pub fn bridge_addresses(
        &self,
        number: u32,
        fixed_ipv6: Option<Ipv6Addr>,
    ) -> Option<Vec<InterfaceAddress>> {
        let pairs = self.bridge()?.gateways().zip(self.addresses(number, fixed_ipv6));
        Some(
            pairs
                .map(|(gateway, address)| InterfaceAddress {
                    address,
                    prefix: gateway.prefix_len(),
                    gateway: gateway.addr(),
                })
                .collect(),
        )
    }

    /// Returns the IPv6 address that replaces the one of a host index: the fixed one, or else one in the range.
    fn own_ipv6(&self, number: u32, fixed: Option<Ipv6Addr>) -> Option<Ipv6Addr> {
        let in_range =
            |range: Ipv6Net| range.network() | (Ipv6Addr::from(u128::from(number)) & range.hostmask());
        fixed.or(self.ipv6_range.map(in_range))
    }

    /// Returns the table that is applied to the kernel. It has no services, because nothing is balanced.
    pub fn table(&self) -> NetworkTable {
        let mut table = NetworkTable::new(NetworkInfo {
            id: self.id,
            name: self.spec.name.clone(),
            // Unused: there is no tunnel.
            vni: 0,
            ipv4: self.ipv4,
            ipv6: self.ipv6,
            mtu: self.spec.mtu,
            internal: self.spec.internal,
            ingress: false,
            kind: self.spec.kind.clone(),
        });
        // The router takes the gateway's host index, so that it needs no further address.
        let lease = NodeLease { number: self.index_of(self.ipv4.gateway), blocks: BTreeSet::new() };
        let data_path = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let peer = NetworkPeer { node: LOCAL_PEER, data_path, lease, singles: BTreeSet::new() };
        table.peers.insert_mut(LOCAL_PEER, peer);
        table
    }

    /// Returns its subnets, IPv4 first.
    pub fn subnets(&self) -> Vec<IpNet> {
        let ipv6 = self.ipv6.map(|pool| IpNet::V6(pool.subnet));
        [IpNet::V4(self.ipv4.subnet)].into_iter().chain(ipv6).collect()
    }

    /// Checks that fixed addresses are host addresses of its subnets. They may be outside the allocation range.
    pub fn check_fixed(
        &self,
        ipv4: Option<Ipv4Addr>,
        ipv6: Option<Ipv6Addr>,
    ) -> Result<(), LocalNetworkError> {
        let mut fixed = ipv4.map(IpAddr::V4).into_iter().chain(ipv6.map(IpAddr::V6));
        match fixed.find(|address| !self.is_host(*address)) {
            Some(address) => Err(LocalNetworkError::Outside { address, network: self.spec.name.clone() }),
            None => Ok(()),
        }
    }

    /// Converts it for the API.
    pub fn to_wire(&self, members: Vec<wire::LocalNetworkMember>) -> wire::LocalNetwork {
        let mut spec = wire::NetworkSpec {
            options: self.options.clone().into_iter().collect(),
            ..wire::NetworkSpec::from(&self.spec)
        };
        let mut ipv6 = self.ipv6.as_ref().map(wire::IpamPool::from);
        if let Some(range) = self.ipv6_range {
            for pool in spec.pools.iter_mut().filter(|pool| pool.subnet.contains(':')).chain(&mut ipv6) {
                pool.range = range.to_string();
            }
        }
        let reserved = self.reserved.iter().map(|(name, address)| (name.clone(), address.to_string()));
        wire::LocalNetwork {
            id: self.id.to_string(),
            created_at: self.created_at.0,
            spec: Some(spec),
            pools: [wire::IpamPool::from(&self.ipv4)].into_iter().chain(ipv6).collect(),
            reserved_addresses: reserved.collect(),
            predefined: false,
            members,
        }
    }

    /// Whether an address is in one of its subnets, and is not the network or broadcast address.
    fn is_host(&self, address: IpAddr) -> bool {
        let is_broadcast = address == IpAddr::V4(self.ipv4.subnet.broadcast());
        !is_broadcast && self.subnets().iter().any(|net| net.contains(&address) && net.network() != address)
    }

    /// Returns the host index of an address in its IPv4 subnet.
    fn index_of(&self, address: Ipv4Addr) -> u32 {
        u32::from(address).wrapping_sub(u32::from(self.ipv4.subnet.network()))
    }

    /// Returns the addresses of a host index; a fixed IPv6 address replaces the derived one.
    fn addresses(&self, number: u32, fixed_ipv6: Option<Ipv6Addr>) -> Vec<IpAddr> {
        let ipv6 = self
            .ipv6
            .map(|pool| IpAddr::V6(self.own_ipv6(number, fixed_ipv6).unwrap_or(pool.address(number))));
        [IpAddr::V4(self.ipv4.address(number))].into_iter().chain(ipv6).collect()
    }

    /// Returns the addresses of the router and the gateways, and the reserved ones.
    fn unassignable(&self) -> BTreeSet<IpAddr> {
        let router = self.addresses(self.index_of(self.ipv4.gateway), None);
        let gateway = self.ipv6.map(|pool| IpAddr::V6(pool.gateway));
        router.into_iter().chain(gateway).chain(self.reserved.values().copied()).collect()
    }
}

/// Whether a name is that of a predefined network, or `default`, Docker's alias for `bridge`.
pub fn is_predefined(name: &str) -> bool {
    name == "default" || PREDEFINED.iter().any(|(predefined, _)| *predefined == name)
}
