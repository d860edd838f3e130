//! The chains of the host's table that isolate and masquerade Linux bridges.
//!
//! With `br_netfilter`, frames between two ports of a bridge pass these chains too, with the bridge as both interfaces.

use super::bridge::{Bridge, family};
use super::direct_dnat;
use super::guard::Guard;
use super::names::BRIDGE_PORT_GROUP;
use super::nft_table::Table;
use super::ruleset::Ruleset;

const REJECT: &str = "reject with icmpx admin-prohibited";

impl Ruleset {
    /// Adds the chains, if there is a bridge.
    pub(super) fn add_bridge_chains(&self, table: &mut Table) {
        let Some(all) = names(self.bridges.values()) else { return };
        let internal = names(self.bridges.values().filter(|bridge| bridge.internal));
        let chains = [
            ("bridge_sources", "filter hook prerouting priority raw", bridge_sources(&all)),
            (
                "bridge_forward",
                "filter hook forward priority filter",
                self.bridge_forward(&all, internal.as_deref()),
            ),
            (
                "bridge_input",
                "filter hook input priority filter",
                self.bridge_input(&all, internal.as_deref()),
            ),
            ("bridge_prerouting", "nat hook prerouting priority dstnat", self.bridge_prerouting(&all)),
            ("bridge_postrouting", "nat hook postrouting priority srcnat", self.bridge_postrouting()),
        ];
        for (name, hook, rules) in chains {
            table.chain(name, Some(&format!("type {hook}; policy accept;")), &rules);
        }
    }

    /// Makes the gateway of the network `bridge` stand for the host. Testcontainers connects to it from any network.
    fn bridge_prerouting(&self, all: &str) -> Vec<String> {
        let mut rules = vec![
            format!("iifname != {all} accept"),
            "meta nfproto ipv6 accept".to_owned(),
            format!("ip daddr != {} accept", self.subnets.gateway_ipv4()),
        ];
        rules.extend(self.hand_over(&self.node.table(), &self.node.uplink()).alias_rules());
        if !self.direct.is_empty() {
            rules.push(format!("jump {}", direct_dnat::CHAIN));
        }
        rules.extend(
            self.bridges.values().map(|it| format!("iifname {:?} dnat ip to {}", it.name, it.ipv4.addr())),
        );
        rules
    }

    fn bridge_forward(&self, all: &str, internal: Option<&str>) -> Vec<String> {
        let mut rules = vec![format!("iifname != {all} oifname != {all} accept")];
        rules.extend(
            self.bridges
                .values()
                .filter(|bridge| bridge.icc)
                .map(|Bridge { name, .. }| format!("iifname {name:?} oifname {name:?} accept")),
        );
        rules.push("ct state invalid drop".to_owned());
        if let Some(internal) = internal {
            rules.extend([format!("iifname {internal} {REJECT}"), format!("oifname {internal} drop")]);
        }
        rules.push("ct state established,related accept".to_owned());
        for Bridge { name, ipv4, ipv6, .. } in self.bridges.values() {
            let forged =
                ipv6.map_or("meta nfproto ipv6".to_owned(), |net| format!("ip6 saddr != {}", net.trunc()));
            rules.push(format!("iifname {name:?} ip saddr != {} drop", ipv4.trunc()));
            rules.push(format!("iifname {name:?} {forged} drop"));
        }
        rules.extend([
            // After masquerading, other nodes would accept it as overlay traffic.
            format!("iifname {all} udp dport {} drop", self.vxlan_port),
            format!("oifname != {all} accept"),
            "ct status dnat accept".to_owned(),
            format!("iifgroup {} {REJECT}", Guard::link_groups()),
            "drop".to_owned(),
        ]);
        rules
    }

    fn bridge_input(&self, all: &str, internal: Option<&str>) -> Vec<String> {
        let mut rules = vec![
            format!("iifname != {all} accept"),
            "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept".to_owned(),
            format!("udp dport {} drop", self.vxlan_port),
            "ct state invalid drop".to_owned(),
            "ct direction reply accept".to_owned(),
        ];
        rules.extend(internal.map(|internal| format!("iifname {internal} {REJECT}")));
        for &address in &self.host_access {
            let host = if address.is_ipv4() {
                self.uplink.host_ipv4().to_string()
            } else {
                self.uplink.host_ipv6().to_string()
            };
            rules.push(format!("{0} saddr {address} {0} daddr {host} accept", family(address)));
        }
        rules.extend(self.node_access.jump());
        rules.extend(
            [
                "icmp type echo-request fib daddr . iif type local accept",
                "icmpv6 type echo-request fib daddr . iif type local accept",
                "fib daddr type != local drop",
                // With `br_netfilter`, a reset would bypass the reverse translation.
                "ct status & dnat == 0 meta l4proto tcp reject with tcp reset",
                "reject with icmpx port-unreachable",
            ]
            .map(str::to_owned),
        );
        rules
    }

    fn bridge_postrouting(&self) -> Vec<String> {
        let mut rules = Vec::new();
        for bridge in self.bridges.values().filter(|bridge| !bridge.internal) {
            let name = &bridge.name;
            rules.push(format!("oifname {name:?} ip saddr 127.0.0.0/8 masquerade"));
            for gateway in bridge.gateways() {
                let source = format!("{} saddr {}", family(gateway.addr()), gateway.trunc());
                if bridge.masquerade {
                    rules.push(format!("{source} oifname != {{ {name:?}, \"lo\" }} masquerade"));
                }
                // The reply from a neighbor's published port must pass the host.
                rules.push(format!("{source} oifname {name:?} ct status dnat masquerade"));
            }
        }
        rules
    }
}

/// Drops forged sources in packets for the host. Among each other, containers can use any address.
fn bridge_sources(all: &str) -> Vec<String> {
    vec![
        // Frames for link-local group addresses arrive on the port instead of the bridge.
        format!("iifgroup {BRIDGE_PORT_GROUP} drop"),
        format!("iifname != {all} accept"),
        // `route_localnet` disables the kernel's own check.
        "ip daddr 127.0.0.0/8 drop".to_owned(),
        "ip saddr 127.0.0.0/8 drop".to_owned(),
        "ip6 saddr { ::, fe80::/10 } accept".to_owned(),
        "fib daddr type local fib saddr . iif oif missing drop".to_owned(),
    ]
}

/// Renders the names as a set, which cannot be empty.
fn names<'a>(bridges: impl Iterator<Item = &'a Bridge>) -> Option<String> {
    let names: Vec<String> = bridges.map(|bridge| format!("{:?}", bridge.name)).collect();
    (!names.is_empty()).then(|| format!("{{ {} }}", names.join(", ")))
}
