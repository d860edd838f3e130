//! The tasks, volumes, proxies and DNS names that depend on a single node.

use crate::{
    queries::{
        backups::set_of, budget::serves, contacts::Liveness, host_directories::is_volume,
        ownership::is_own_host,
    },
    routes::public_addresses,
    scheduler::stranded_tasks,
    state::{
        State,
        derived::{edge_service::edge_service, tasks::is_live},
        records::{
            backups::Location,
            volumes::{Contents, Owner, VolumeRecord},
        },
    },
};
use proto::{
    model::{HostPattern, NodeId, User},
    wire::{NodeLossForecast, PinnedHost, VolumeAtRisk},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

/// The addresses that each host resolves to.
pub type Resolved = BTreeMap<HostPattern, BTreeSet<IpAddr>>;

/// Returns the forecast for all stacks, without hosts.
pub fn forecast(state: &State, liveness: &Liveness) -> NodeLossForecast {
    let proxies = edge_service(state).into_iter().flat_map(|service| state.tasks_of(service.id));
    let proxies: BTreeSet<NodeId> =
        proxies.filter(|task| is_live(task) && serves(state, task)).filter_map(|task| task.node).collect();
    NodeLossForecast {
        volumes: state.volumes().filter_map(|copy| at_risk(state, copy)).collect(),
        only_proxy_node_id: proxies.first().filter(|_| proxies.len() == 1).map(ToString::to_string),
        ..stranded_tasks(state, liveness)
    }
}

/// Describes a volume that a replica is bound to. Those of global services belong to their node.
fn at_risk(state: &State, copy: &VolumeRecord) -> Option<VolumeAtRisk> {
    let is_bound = state.bound_to(&copy.name, copy.node).any(|(name, _)| state.service_named(name).is_some());
    if !is_bound || matches!(copy.contents, Contents::Empty | Contents::External) || !is_volume(state, copy) {
        return None;
    }
    let snapshot = set_of(state, copy).and_then(|set| {
        let survives = |location: &Location| match *location {
            _ if set.is_damaged(*location) => false,
            Location::Node(node) => node != copy.node && state.node(node).is_some(),
            Location::Bucket => true,
        };
        set.snapshots.iter().find(|it| it.locations.iter().any(survives))
    });
    Some(VolumeAtRisk {
        node_id: copy.node.to_string(),
        name: copy.name.clone(),
        stack: if let Owner::Stack(stack) = &copy.owner { stack.clone() } else { String::new() },
        snapshot_at: snapshot.map(|it| it.created_at.0),
    })
}

/// Returns the hosts whose addresses [`for_user`] needs.
pub fn hosts_to_resolve(state: &State) -> BTreeSet<HostPattern> {
    if state.nodes().nth(1).is_none() {
        return BTreeSet::new();
    }
    let builtin = state.builtin_sites().map(|(_, site)| &site.host);
    let hosts = state.route_hosts().chain(builtin).chain(edge_name(state));
    hosts.filter(|host| !host.is_wildcard() && !host.is_private()).cloned().collect()
}

/// Adds the hosts to a forecast, and limits it to a user's stacks; `None` is root.
pub fn for_user(
    state: &State,
    user: Option<&User>,
    mut forecast: NodeLossForecast,
    resolved: &Resolved,
) -> NodeLossForecast {
    let user = user.filter(|user| !user.stacks.is_empty());
    let owns = |stack: &str| user.is_none_or(|user| !stack.is_empty() && user.has_stack(stack));
    forecast.tasks.retain(|it| owns(&it.stack));
    forecast.volumes.retain(|it| owns(&it.stack));
    // An address that several nodes share has no owner.
    let mut owners = BTreeMap::<IpAddr, Option<NodeId>>::new();
    for node in state.nodes() {
        for address in public_addresses(node) {
            owners.entry(address).and_modify(|owner| *owner = None).or_insert(Some(node.id));
        }
    }
    let managed = edge_name(state).and_then(|name| resolved.get(name));
    for (host, addresses) in resolved {
        if Some(addresses) != managed
            && user.is_none_or(|user| is_own_host(user, state, host))
            && let Some(node) = only_node(addresses, &owners)
        {
            forecast.hosts.push(PinnedHost { node_id: node.to_string(), host: host.to_string() });
        }
    }
    forecast
}

fn edge_name(state: &State) -> Option<&HostPattern> {
    state.cluster()?.spec.edge.dns.edge_name.as_ref()
}

/// Returns the node that has all addresses of one family. The cluster often knows only one of a node's families.
fn only_node(addresses: &BTreeSet<IpAddr>, owners: &BTreeMap<IpAddr, Option<NodeId>>) -> Option<NodeId> {
    [true, false].into_iter().find_map(|is_ipv4| {
        let family = addresses.iter().filter(|address| address.is_ipv4() == is_ipv4);
        let mut nodes = family.map(|address| owners.get(address).copied().flatten());
        let first = nodes.next()??;
        nodes.all(|node| node == Some(first)).then_some(first)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::{PersonId, Timestamp, TokenDigest, UserRole, dns_zone::PUBLIC_ADDR_LABEL};

    fn cluster() -> TestHarness {
        let mut harness = TestHarness::new();
        harness.add(node(1).label(PUBLIC_ADDR_LABEL, "192.0.2.1"));
        harness.add(node(2).label(PUBLIC_ADDR_LABEL, "192.0.2.2"));
        harness
    }

    fn resolved(addresses: &str) -> Resolved {
        let addresses = addresses.split_whitespace().map(|it| it.parse().unwrap()).collect();
        Resolved::from([("blog.example.com".parse().unwrap(), addresses)])
    }

    #[test]
    fn a_host_is_pinned_if_one_node_has_all_its_addresses_of_a_family() {
        let harness = cluster();
        let pinned = ["192.0.2.1", "192.0.2.1 2001:db8::1", "192.0.2.1 192.0.2.2", "192.0.2.9", ""]
            .map(|it| for_user(&harness.state, None, Default::default(), &resolved(it)).hosts.len());
        assert_eq!(pinned, [1, 1, 0, 0, 0]);
    }

    #[test]
    fn a_limited_user_sees_nothing_of_other_stacks() {
        let mut harness = cluster();
        for stack in ["shop", "blog"] {
            let name = format!("{stack}_db");
            harness.create(service(&name).of_stack(stack).replicas(1).volume(&name));
        }
        harness.settle();
        let user = User {
            id: PersonId::from_bits(7),
            name: "eve".parse().unwrap(),
            level: UserRole::Viewer,
            stacks: ["shop"].iter().map(|stack| stack.parse().unwrap()).collect(),
            stack_prefixes: Default::default(),
            token: TokenDigest([0; 32]),
            expiry: None,
            created_at: Timestamp(0),
        };
        let mut all = forecast(&harness.state, &harness.liveness);
        all.volumes.push(VolumeAtRisk { stack: "blog".into(), ..Default::default() });
        let shown = format!("{:?}", for_user(&harness.state, Some(&user), all, &resolved("192.0.2.1")));
        assert!(shown.contains("shop_db") && !shown.contains("blog"), "{shown}");
    }
}
