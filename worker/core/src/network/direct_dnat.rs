//! DNAT rules that forward published ports from the host straight to a container's address.

use std::collections::BTreeMap;

use super::bridge::family;
use super::nft_table::Table;
use super::reply_route;
use super::ruleset::Ruleset;

/// It exists if there is a direct port.
pub(super) const CHAIN: &str = "direct_ports";

impl Ruleset {
    /// Adds a map for each host IP and family, and the chains that use them.
    pub(super) fn add_direct_dnat(&self, table: &mut Table) {
        let mut maps: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for forward in &self.direct {
            for target in &forward.targets {
                let ip = family(target.ip());
                if forward.host_ip.is_none_or(|host_ip| family(host_ip.net().addr()) == ip) {
                    maps.entry((ip, forward.host_ip)).or_default().push(forward.element(*target));
                }
            }
        }
        if self.direct.is_empty() {
            return;
        }
        // IPv6 has no `route_localnet`, so a relay serves ::1.
        let mut rules = vec!["ip6 daddr ::1 return".to_owned()];
        for (index, ((ip, host_ip), elements)) in maps.into_iter().enumerate() {
            let version = if ip == "ip" { "ipv4" } else { "ipv6" };
            let kind = format!("type inet_proto . inet_service : {version}_addr . inet_service");
            table.block(&format!("map direct{index}"), &[kind], &elements);
            let subnet = host_ip.map(|host_ip| host_ip.net()).filter(|net| net.prefix_len() > 0);
            let destination =
                subnet.map_or(format!("meta nfproto {version}"), |net| format!("{ip} daddr {net}"));
            rules.push(format!(
                "{destination} meta l4proto {{ tcp, udp, sctp }} dnat {ip} to meta l4proto . th dport map @direct{index}"
            ));
        }
        table.chain(CHAIN, None, &rules);
        table.chain(
            "direct_prerouting",
            Some("type nat hook prerouting priority dstnat; policy accept;"),
            // Other hosts must not reach ports that are published on loopback.
            &["ip daddr 127.0.0.0/8 return".to_owned(), format!("fib daddr type local jump {CHAIN}")],
        );
        table.chain(
            "direct_output",
            Some("type nat hook output priority -100; policy accept;"),
            &[format!("fib daddr type local jump {CHAIN}")],
        );
        let mut paths = vec![(self.node.uplink(), self.uplink.host_ipv4().into(), self.subnets.ipv4.net())];
        for bridge in self.bridges.values() {
            paths.extend(
                bridge.gateways().map(|gateway| (bridge.name.clone(), gateway.addr(), gateway.trunc())),
            );
        }
        reply_route::add_direct_chains(table, &paths);
    }
}
