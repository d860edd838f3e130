//! The rules that keep containers from what is not theirs: the host, each other, and other people's addresses.

use super::attachment::{HOST_BIT, ROUTED_BIT, SIBLINGS_BIT, groups_with};
use super::names::{CONTAINER_LINKS, SANDBOX_UPLINK};
use super::ruleset::Ruleset;
use crate::macvlan::VLAN_GROUP;

impl Ruleset {
    /// Renders the host's input chain. The sandbox filters access to the `host-gateway` address, and the node access setting
    /// governs all others. Published ports are translated before this chain, and neighbor discovery is not tracked.
    pub(super) fn input_rules(&self) -> Vec<String> {
        let uplink = self.node.uplink();
        let mut rules = vec![
            // VLANs that nodes made are their containers' and not the host's.
            format!("iifgroup {VLAN_GROUP} drop"),
            format!("iifname != {uplink:?} accept"),
            // A rejection of what belongs to no connection would end the connection it pretends to be of.
            "ct state invalid drop".to_owned(),
            format!("ip saddr {} ip daddr {} accept", self.uplink.sandbox_ipv4(), self.uplink.host_ipv4()),
        ];
        if self.subnets.ipv6.is_some() {
            rules.push(format!("ip6 daddr {} accept", self.uplink.host_ipv6()));
        }
        rules.extend(self.node_access.jump());
        // Rejected like a closed port. Matching the direction instead of the state also ends the connections that were
        // opened while node access was enabled.
        rules.push("ct direction original meta l4proto tcp reject with tcp reset".to_owned());
        rules.push("ct direction original reject with icmpx port-unreachable".to_owned());
        rules
    }

    /// A source is a container's own if the way there is the link it came by: each container is routed to by one link.
    pub(super) fn source_rules(&self) -> Vec<String> {
        let mut rules = Vec::new();
        if self.subnets.ipv6.is_some() {
            // Neighbour discovery needs them, and they go no further than the sandbox.
            rules.push("ip6 saddr { ::, fe80::/10 } ip6 daddr { fe80::/10, ff02::/16 } accept".to_owned());
        }
        rules.push(format!("iifname {CONTAINER_LINKS:?} fib saddr . iif oif missing drop"));
        rules
    }

    /// Renders the sandbox's forward chain. It passes published ports, the host's connections to routed containers,
    /// outbound traffic, and traffic between siblings.
    pub(super) fn reach_rules(&self) -> Vec<String> {
        let reject = "reject with icmpx admin-prohibited";
        let (siblings, host) = (groups_with(SIBLINGS_BIT), groups_with(HOST_BIT));
        let routed = groups_with(ROUTED_BIT);
        let mut rules = vec![
            // It is not translated, and has neither direction nor state that the rules below could go by.
            "ct state invalid drop".to_owned(),
            // Its first packet came past the rules below.
            "ct state established accept".to_owned(),
            // The host forwards only published ports of other machines to the uplink.
            format!("iifname {SANDBOX_UPLINK:?} meta nfproto ipv4 meta oifgroup {routed} accept"),
            format!("iifname {SANDBOX_UPLINK:?} ct state new ct status & dnat == 0 drop"),
            // The routes to addresses in local networks are for the host only.
            format!(
                "iifname {CONTAINER_LINKS:?} oifname {CONTAINER_LINKS:?} ip daddr != {} {reject}",
                self.subnets.ipv4
            ),
            format!(
                "iifname {CONTAINER_LINKS:?} oifname {CONTAINER_LINKS:?} meta iifgroup {siblings} meta oifgroup {siblings} accept"
            ),
            format!("iifname {CONTAINER_LINKS:?} oifname {CONTAINER_LINKS:?} {reject}"),
            // After masquerading, other nodes would accept it as overlay traffic. WireGuard authenticates, so its port stays open.
            format!("iifname {CONTAINER_LINKS:?} udp dport {} drop", self.vxlan_port),
            // The host filters connections to the gateway.
            format!("iifname {CONTAINER_LINKS:?} ct status dnat accept"),
        ];
        let ends = [format!("ip daddr {}", self.uplink.host_ipv4())]
            .into_iter()
            .chain(self.subnets.ipv6.map(|_| format!("ip6 daddr {}", self.uplink.host_ipv6())));
        // Answers to the host, which asks for published ports from that address, pass.
        rules.extend(ends.map(|end| {
            format!(
                "iifname {CONTAINER_LINKS:?} meta iifgroup != {host} ct direction original {end} {reject}"
            )
        }));
        rules
    }
}
