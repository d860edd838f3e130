//! A node's local networks in the Docker Engine API's format.

use super::{InspectedNetwork, Surroundings, VNI_OPTION, scope, users::local_container};
use ipnet::IpNet;
use proto::wire::{AttachedContainer, LocalNetwork, LocalNetworkMember, Network, NetworkAddress};
use std::net::IpAddr;

impl InspectedNetwork {
    /// Describes a cluster network from what one of its nodes knows, with that node's running containers.
    pub fn joined(network: LocalNetwork) -> Self {
        let scope = network.spec.as_ref().map_or("swarm", scope);
        let mut inspected = Self { scope, ..Self::local(network) };
        inspected.options.remove(VNI_OPTION);
        inspected
    }

    /// Describes a local network with its running containers.
    pub fn local(network: LocalNetwork) -> Self {
        let mut inspected = Self::new(as_network(&network), &Surroundings::default(), false);
        inspected.scope = "local";
        inspected.status = None;
        inspected.containers = network.members.into_iter().map(local_container).collect();
        for config in &mut inspected.ipam.config {
            let Ok(subnet) = config.subnet.parse::<IpNet>() else { continue };
            let is_inside = |address: &str| address.parse::<IpAddr>().is_ok_and(|it| subnet.contains(&it));
            let reserved = network.reserved_addresses.iter().filter(|(_, address)| is_inside(address));
            config.auxiliary_addresses =
                reserved.map(|(name, address)| (name.clone(), address.clone())).collect();
        }
        inspected
    }
}

/// Converts a local network to the message of a cluster network, for code that handles both.
pub fn as_network(network: &LocalNetwork) -> Network {
    let attached = |member: &LocalNetworkMember| {
        let endpoint = member.endpoint.clone().unwrap_or_default();
        let address = NetworkAddress {
            network_id: network.id.clone(),
            ipv4: endpoint.ipv4_address,
            ipv6: endpoint.ipv6_address,
            ..Default::default()
        };
        AttachedContainer {
            container_id: member.container_id.clone(),
            name: member.container_name.clone(),
            aliases: endpoint.aliases,
            address: Some(address),
            ..Default::default()
        }
    };
    Network {
        id: network.id.clone(),
        created_at: network.created_at,
        spec: network.spec.clone(),
        pools: network.pools.clone(),
        containers: network.members.iter().map(attached).collect(),
        ..Default::default()
    }
}

/// Returns a network's name.
pub fn name(network: &LocalNetwork) -> &str {
    network.spec.as_ref().map_or("", |spec| spec.name.as_str())
}

/// Finds a network by its ID or its name.
pub fn find_exact<'a>(networks: &'a [LocalNetwork], wanted: &str) -> Option<&'a LocalNetwork> {
    let by_id = networks.iter().find(|network| network.id == wanted);
    by_id.or_else(|| networks.iter().find(|network| name(network) == wanted))
}

/// Finds a network by its ID, its name or a unique prefix of its ID. The ID of a predefined network is its name, and has no
/// prefixes.
pub fn find<'a>(networks: &'a [LocalNetwork], wanted: &str) -> Option<&'a LocalNetwork> {
    let has_prefix =
        |network: &&LocalNetwork| !wanted.is_empty() && !network.predefined && network.id.starts_with(wanted);
    let mut by_prefix = networks.iter().filter(has_prefix);
    find_exact(networks, wanted).or_else(|| by_prefix.next().filter(|_| by_prefix.next().is_none()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerEndpoint, IpamPool, NetworkSpec};
    use serde_json::json;

    fn network(id: &str, name: &str) -> LocalNetwork {
        let spec = NetworkSpec { name: name.into(), driver: "bridge".into(), ..Default::default() };
        LocalNetwork { id: id.into(), spec: Some(spec), predefined: id == name, ..Default::default() }
    }

    #[test]
    fn a_name_takes_precedence_over_a_prefix_and_a_prefix_must_be_unique() {
        let networks = [network("bridge", "bridge"), network("ab1", "front"), network("ab2", "ab1x")];
        let found = |wanted| find(&networks, wanted).map(name);
        assert_eq!(["ab1", "ab1x", "bridge"].map(found), [Some("front"), Some("ab1x"), Some("bridge")]);
        assert_eq!(["ab", "br", ""].map(found), [None; 3]);
    }

    #[test]
    fn a_local_network_shows_its_containers_and_auxiliary_addresses() {
        let endpoint = ContainerEndpoint { ipv4_address: "10.9.0.2/24".into(), ..Default::default() };
        let member = LocalNetworkMember {
            container_id: "c1".into(),
            container_name: "db".into(),
            endpoint: Some(endpoint),
        };
        let front = LocalNetwork {
            pools: vec![IpamPool { subnet: "10.9.0.0/24".into(), ..Default::default() }],
            reserved_addresses: [("router".into(), "10.9.0.5".into())].into(),
            members: vec![member],
            ..network("ab1", "front")
        };
        let shown = serde_json::to_value(InspectedNetwork::local(front)).unwrap();
        assert_eq!(shown["Scope"], "local");
        assert_eq!(shown["IPAM"]["Config"][0]["AuxiliaryAddresses"], json!({"router": "10.9.0.5"}));
        assert_eq!(shown["Containers"]["c1"]["IPv4Address"], "10.9.0.2/24");
    }
}
