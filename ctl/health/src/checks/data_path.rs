//! Faults of the data path between ready nodes: blocked ports, small paths and mixed address families.

use crate::{
    Observed,
    observed::is_ready,
    problem::{Harm, Object, Problem},
    wording::some_of,
};
use docker_core::node::hostname;
use proto::{model::data_path::path_mtu_min, wire::Node};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

type Nodes<'a> = BTreeMap<&'a str, &'a Node>;

/// Describes each fault in a sentence, with the nodes and the remedy.
pub fn data_path_faults(observed: &Observed) -> Vec<String> {
    problems(observed).iter().map(|it| format!("node {} {}", it.name, it.description())).collect()
}

pub(crate) fn problems(observed: &Observed) -> Vec<Problem> {
    let ready: Nodes =
        observed.nodes.iter().filter(|node| is_ready(node)).map(|node| (node.id.as_str(), node)).collect();
    let (mut blocked, mut limited, mut mtus) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (from, signals) in observed.signals.nodes.iter().filter(|(id, _)| ready.contains_key(id.as_str())) {
        blocked.extend(signals.unreachable_node_ids.iter().map(|to| (from.as_str(), to.as_str())));
        for (to, mtu) in signals.path_mtus.iter().filter(|(to, _)| ready.contains_key(to.as_str())) {
            limited.push((from.as_str(), to.as_str()));
            mtus.insert(*mtu);
        }
    }
    blocked.retain(|(_, to)| ready.contains_key(to));

    let tunnel = observed.encryption.as_ref().filter(|_| observed.is_encrypted());
    let port = tunnel.map_or(observed.data_path_port, |it| it.port);
    let mut problems = at_suspects(&ready, &blocked, |peers| {
        format!("has no data path to {peers}; check that firewalls allow UDP port {port} between them")
    });
    let has_ipv6 = ready.values().filter_map(|node| address(node)).any(|addr| addr.is_ipv6());
    let min = u32::from(path_mtu_min(observed.is_encrypted(), has_ipv6));
    // The setting applies to the whole cluster, so the smallest path decides.
    let remedy = match mtus.first() {
        Some(&mtu) if mtu >= min => format!("run 'shoal swarm update --data-path-mtu {mtu}'"),
        _ => format!("the network must carry {min} bytes, or let IP fragments pass"),
    };
    problems.extend(at_suspects(&ready, &limited, |peers| {
        format!(
            "loses large packets to {peers}, because the path has a smaller MTU than the interfaces; {remedy}"
        )
    }));
    problems.extend(mixed_families(&ready));
    problems
}

/// Reports each faulty link once, at the end that has more of them.
fn at_suspects(nodes: &Nodes, links: &[(&str, &str)], reason: impl Fn(&str) -> String) -> Vec<Problem> {
    // The failed probes from and to each node, and those to it alone, which break a tie.
    let mut failures = BTreeMap::<&str, (usize, usize)>::new();
    for &(from, to) in links {
        failures.entry(from).or_default().0 += 1;
        let (all, inbound) = failures.entry(to).or_default();
        *all += 1;
        *inbound += 1;
    }
    let mut peers = BTreeMap::<&str, BTreeSet<&str>>::new();
    for &(from, to) in links {
        let (suspect, peer) =
            if (failures[from], from) > (failures[to], to) { (from, to) } else { (to, from) };
        peers.entry(suspect).or_default().insert(hostname(nodes[peer]));
    }
    let problem = |(id, peers): (&str, BTreeSet<&str>)| {
        Object::node(nodes[id]).problem(Harm::Degraded, reason(&some_of(&Vec::from_iter(peers))), "")
    };
    peers.into_iter().map(problem).collect()
}

/// Reports the nodes whose data path has another address family than the leader's. Tunnels cannot connect the two.
fn mixed_families(nodes: &Nodes) -> Vec<Problem> {
    let leader = nodes.values().find(|node| node.manager.as_ref().is_some_and(|manager| manager.leader));
    let Some((leader, expected)) = leader.and_then(|node| Some((node, address(node)?))) else {
        return Vec::new();
    };
    let family = if expected.is_ipv4() { "IPv4" } else { "IPv6" };
    let problem = |node: &&Node| {
        let addr = address(node).filter(|addr| addr.is_ipv4() != expected.is_ipv4())?;
        let reason = format!(
            "has no data path to {}, because {addr} is not an {family} address; join it again with an {family} \
             --data-path-addr",
            hostname(leader)
        );
        Some(Object::node(node).problem(Harm::Degraded, reason, ""))
    };
    nodes.values().filter_map(problem).collect()
}

/// Returns a node's data path address, by the managers' rule.
fn address(node: &Node) -> Option<IpAddr> {
    let configured = node.description.as_ref().and_then(|it| it.data_path_addr.parse().ok());
    let advertised = || Some(node.manager.as_ref()?.addr.parse::<SocketAddr>().ok()?.ip());
    configured.or_else(advertised).or_else(|| node.status.as_ref()?.addr.parse().ok())
}
