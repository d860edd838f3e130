//! Which source addresses a firewall must accept for the cluster's ports.

use ipnet::IpNet;
use std::net::IpAddr;
use worker_network::HostInterface;

/// Returns the networks that other nodes connect from: the local subnet of each known node, or else its address. Without
/// known nodes, returns the subnets of the interfaces with a default route, and prefers IPv4.
pub fn sources(nodes: &[IpAddr], interfaces: &[HostInterface]) -> Vec<IpNet> {
    let local: Vec<IpNet> = interfaces.iter().flat_map(|interface| interface.addresses.clone()).collect();
    let mut anchors: Vec<IpAddr> = nodes.iter().map(IpAddr::to_canonical).filter(is_routable).collect();
    if anchors.is_empty() {
        let outward = interfaces.iter().filter(|interface| interface.has_default_route);
        anchors
            .extend(outward.flat_map(|interface| &interface.addresses).map(IpNet::addr).filter(is_routable));
        if anchors.iter().any(IpAddr::is_ipv4) {
            anchors.retain(IpAddr::is_ipv4);
        }
    }
    let network = |address: &IpAddr| {
        let narrowest = local.iter().filter(|net| net.contains(address)).max_by_key(|net| net.prefix_len());
        match narrowest {
            // This host's own address, without neighbors.
            Some(net) if net.prefix_len() == net.max_prefix_len() => None,
            Some(net) => Some(net.trunc()),
            None => Some(IpNet::from(*address)),
        }
    };
    let networks: Vec<IpNet> = anchors.iter().filter_map(network).collect();
    IpNet::aggregate(&networks)
}

fn is_routable(address: &IpAddr) -> bool {
    let is_link_local = matches!(address, IpAddr::V6(address) if address.is_unicast_link_local());
    !(address.is_unspecified() || address.is_loopback() || is_link_local)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(nodes: &[&str], public: &[&str]) -> Vec<String> {
        let interface = |addresses: &[&str], has_default_route| HostInterface {
            name: "eth".into(),
            addresses: addresses.iter().map(|address| address.parse().unwrap()).collect(),
            has_default_route,
        };
        let nodes: Vec<IpAddr> = nodes.iter().map(|node| node.parse().unwrap()).collect();
        let interfaces = [interface(public, true), interface(&["10.0.0.5/24"], false)];
        sources(&nodes, &interfaces).iter().map(IpNet::to_string).collect()
    }

    #[test]
    fn known_nodes_give_their_local_subnet_or_their_address() {
        let found = of(&["10.0.0.5", "10.0.0.6", "198.51.100.7"], &["192.0.2.1/24"]);
        assert_eq!(found, ["10.0.0.0/24", "198.51.100.7/32"]);
    }

    #[test]
    fn without_nodes_the_default_route_gives_the_subnet() {
        assert_eq!(of(&["0.0.0.0"], &["192.0.2.1/24", "2001:db8::1/64"]), ["192.0.2.0/24"]);
        assert_eq!(of(&[], &["2001:db8::1/64", "fe80::1/64"]), ["2001:db8::/64"]);
        assert_eq!(of(&[], &["192.0.2.1/32"]), [""; 0]);
    }
}
