//! Rules for connections from containers to their own node's addresses.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::attachment::{HIDES_METRICS_BIT, groups_with};
use super::names::SANDBOX_UPLINK;
use super::nft_table::Table;
use super::uplink::IPV6_BASE;

/// The chain in the host's table that accepts these connections. It returns those that the input chain rejects.
const CHAIN: &str = "node_access";

/// The source ports that mark a connection to the metrics port as forbidden. The host sees only the sandbox's address, and
/// packet marks do not cross namespaces. Masquerading never moves an unprivileged source port into this range.
const HIDDEN_SOURCE_PORTS: &str = "512-1023";

/// The containers' access to their own node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeAccess {
    /// The cluster setting: whether containers can connect to the node's addresses, as other machines can.
    pub enabled: bool,
    /// The daemon's TCP listen addresses, which stay closed. The sandbox drops VXLAN packets itself.
    pub daemon_listeners: BTreeSet<SocketAddr>,
    /// The metrics endpoint, which is open unless a container's [`Access`](super::Access) hides it.
    pub metrics_listener: Option<SocketAddr>,
}

impl NodeAccess {
    /// Adds the chain to the host's table, if access is enabled.
    pub(super) fn add_chain(&self, table: &mut Table, uplink: Ipv4Addr, ipv6: bool) {
        if self.enabled {
            table.chain(CHAIN, None, &self.rules(uplink, ipv6));
        }
    }

    /// Returns the input rule that jumps to the chain, if access is enabled.
    pub(super) fn jump(&self) -> Option<String> {
        self.enabled.then(|| format!("ct direction original jump {CHAIN}"))
    }

    /// Returns the sandbox's rule that marks the connections for which the host keeps the metrics endpoint closed.
    pub(super) fn mark_hidden_metrics(&self) -> Option<String> {
        let (port, groups) = (self.metrics_listener?.port(), groups_with(HIDES_METRICS_BIT));
        Some(format!(
            "oifname {SANDBOX_UPLINK:?} meta iifgroup {groups} tcp dport {port} masquerade to :{HIDDEN_SOURCE_PORTS}"
        ))
    }

    fn rules(&self, uplink: Ipv4Addr, ipv6: bool) -> Vec<String> {
        let mut rules: Vec<String> = self.daemon_listeners.iter().filter_map(listener_rule).collect();
        let metrics = self.metrics_listener.as_ref().and_then(listener_rule);
        rules.extend(metrics.map(|rule| format!("tcp sport {HIDDEN_SOURCE_PORTS} {rule}")));
        // The sandbox translates its gateway to this address.
        rules.push(format!("ip daddr {uplink} accept"));
        // These are private to the node: loopback, link-local addresses, and the host's side of every sandbox link.
        rules.push("ip daddr { 127.0.0.0/8, 169.254.0.0/16 } return".to_owned());
        if ipv6 {
            let [a, b, c] = IPV6_BASE;
            rules.push(format!("ip6 daddr {{ ::1, fe80::/10, {a:x}:{b:x}:{c:x}::/48 }} return"));
        }
        // Excludes broadcasts.
        rules.push("fib daddr type local accept".to_owned());
        rules
    }
}

/// Returns the first of a node's addresses that node access opens, preferably IPv4. A restricted `host-gateway` resolves to it.
pub fn lan_address(addresses: &[IpAddr]) -> Option<IpAddr> {
    let is_private_to_node = |address: &IpAddr| match address {
        IpAddr::V4(ip) => ip.is_loopback() || ip.is_link_local(),
        IpAddr::V6(ip) => {
            ip.is_loopback() || ip.is_unicast_link_local() || ip.segments().starts_with(&IPV6_BASE)
        }
    };
    addresses.iter().copied().filter(|address| !is_private_to_node(address)).min_by_key(IpAddr::is_ipv6)
}

/// Renders the rule that closes one listener. The same port at another address may belong to another program.
fn listener_rule(listener: &SocketAddr) -> Option<String> {
    let port = listener.port();
    match listener.ip().to_canonical() {
        ip if ip.is_loopback() => None,
        ip if ip.is_unspecified() => Some(format!("tcp dport {port} return")),
        IpAddr::V4(ip) => Some(format!("ip daddr {ip} tcp dport {port} return")),
        IpAddr::V6(ip) => Some(format!("ip6 daddr {ip} tcp dport {port} return")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lan_address_is_not_private_to_the_node() {
        let all = [
            "127.0.0.1",
            "169.254.3.1",
            "::1",
            "fe80::1",
            "fd73:686f:616c::1",
            "2001:db8::1",
            "192.0.2.1",
            "10.0.0.1",
        ];
        let all = all.map(|address| address.parse().unwrap());
        assert_eq!([5, 6, 8].map(|count| lan_address(&all[..count])), [None, Some(all[5]), Some(all[6])]);
    }

    #[test]
    fn a_listener_is_closed_at_the_addresses_that_it_is_bound_to() {
        for (listener, expected) in [
            ("0.0.0.0:2377", Some("tcp dport 2377 return")),
            ("[::]:2377", Some("tcp dport 2377 return")),
            ("192.0.2.1:9323", Some("ip daddr 192.0.2.1 tcp dport 9323 return")),
            ("[::ffff:192.0.2.1]:9323", Some("ip daddr 192.0.2.1 tcp dport 9323 return")),
            ("[2001:db8::1]:2376", Some("ip6 daddr 2001:db8::1 tcp dport 2376 return")),
            ("127.0.0.1:2375", None),
            ("[::1]:2375", None),
        ] {
            assert_eq!(listener_rule(&listener.parse().unwrap()).as_deref(), expected, "{listener}");
        }
    }
}
