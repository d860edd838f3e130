//! The host's rules for the published ports that admit only some clients.
//!
//! They run before DNAT, so they cover ingress ports, host-mode ports and relays alike.

use crate::network::{Guard, Opening, PortKey, nft_table::Table};
use ipnet::IpNet;
use proto::model::{NetworkService, NetworkTable, NodeId, PortMode};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

/// The filtered ports of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PortFilter {
    /// The allow list of each.
    ports: BTreeMap<Opening, Vec<IpNet>>,
    /// The addresses of the cluster's nodes; empty without ports.
    nodes: BTreeSet<IpAddr>,
}

impl PortFilter {
    /// Returns the filter of a node, from the table of the ingress network.
    pub fn of(table: &NetworkTable, node: NodeId) -> Self {
        let mut ports = BTreeMap::new();
        for service in table.services.values() {
            let is_here = |service: &NetworkService| service.endpoints.values().any(|it| it.node == node);
            for port in service
                .ports
                .iter()
                .filter(|it| it.is_filtered && (it.mode == PortMode::Ingress || is_here(service)))
            {
                let Some(number) = port.published else { continue };
                let key = PortKey { protocol: port.protocol.into(), port: number };
                let allowed = service.allowed_clients.get(&port.target.get()).cloned().unwrap_or_default();
                ports.insert(Opening { key, host_ip: port.host_ip }, allowed);
            }
        }
        let peers = table.peers.values().take_while(|_| !ports.is_empty());
        Self { nodes: peers.map(|peer| peer.data_path).collect(), ports }
    }

    /// Adds the sets and chains, unless no port is filtered.
    pub(super) fn add_to(&self, table: &mut Table) {
        if self.ports.is_empty() {
            return;
        }
        let mut rules = vec![
            "ct state established,related return".to_owned(),
            "fib daddr type != local return".to_owned(),
            "iifname \"lo\" return".to_owned(),
            // The node's own containers.
            format!("meta iifgroup {} return", Guard::link_groups()),
        ];
        for (word, kind, is_ipv4) in FAMILIES {
            let nodes =
                Vec::from_iter(self.nodes.iter().filter(|it| it.is_ipv4() == is_ipv4).map(IpAddr::to_string));
            table.block(&format!("set nodes_{word}"), &[format!("type {kind}")], &nodes);
            rules.push(format!("{word} saddr @nodes_{word} return"));
        }
        for (Opening { key, host_ip }, allowed) in &self.ports {
            for (word, kind, is_ipv4) in FAMILIES {
                let mut rule = match host_ip.map(|it| it.net()) {
                    Some(net) if net.addr().is_ipv4() != is_ipv4 => continue,
                    Some(net) if net.prefix_len() > 0 => format!("{word} daddr {net}"),
                    _ => format!("meta nfproto {}", kind.trim_end_matches("_addr")),
                };
                let subnets = Vec::from_iter(allowed.iter().filter(|it| it.addr().is_ipv4() == is_ipv4));
                if subnets.iter().any(|it| it.prefix_len() == 0) {
                    continue;
                }
                rule += &format!(" {} dport {}", key.protocol, key.port);
                if !subnets.is_empty() {
                    let list = Vec::from_iter(subnets.iter().map(ToString::to_string)).join(", ");
                    rule += &format!(" {word} saddr != {{ {list} }}");
                }
                rules.push(rule + " drop");
            }
        }
        table.chain(
            "port_filter",
            Some("type filter hook prerouting priority mangle; policy accept;"),
            &rules,
        );
    }
}

/// The keyword and the type of each address family, and whether it is IPv4.
const FAMILIES: [(&str, &str, bool); 2] = [("ip", "ipv4_addr", true), ("ip6", "ipv6_addr", false)];
