//! Containers beside the services, as nodes are told of them: each as a service of one task without a virtual address.
//!
//! So every node finds them by their names, also one whose program knows nothing of such containers.

use super::Table;
use crate::state::{Map, State};
use proto::model::{
    Alias, AttachedContainer, EndpointState, Name, Network, NetworkEndpoint, NetworkService, NodeState,
    ServiceId, SlotKey, TaskId,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// How much of its id is a container's name where its own is a service's, as docker shortens ids.
const SHORT_ID: usize = 12;

/// The entries of a network's containers. Names that lead to one of its services are left out: whoever runs a container on
/// some node gets nothing that is meant for a service. Nor does a container take the entry of one.
pub(super) fn entries(
    state: &State,
    network: &Network,
    services: &Map<ServiceId, Arc<NetworkService>>,
) -> Vec<NetworkService> {
    if network.containers.is_empty() {
        return Vec::new();
    }
    let taken: BTreeSet<String> = services.values().flat_map(|service| names(service)).collect();
    let entry = |(&id, attached): (&TaskId, &AttachedContainer)| entry(state, id, attached, &taken);
    network.containers.iter().map(entry).filter(|entry| !services.contains_key(&entry.id)).collect()
}

/// All names that lead to a service or its tasks, in lower case.
fn names(service: &NetworkService) -> impl Iterator<Item = String> {
    let aliases = service.aliases.iter().chain(service.by_hand.values().flatten()).map(Alias::as_str);
    std::iter::once(service.name.as_str()).chain(aliases).map(str::to_ascii_lowercase)
}

fn entry(
    state: &State,
    id: TaskId,
    attached: &AttachedContainer,
    taken: &BTreeSet<String>,
) -> NetworkService {
    let AttachedContainer { node, number, name, aliases, .. } = attached;
    let is_free = |name: &str| !taken.contains(&name.to_ascii_lowercase());
    let short = || id.to_string()[..SHORT_ID].parse::<Name>().expect("letters and digits are a name");
    let is_there = state.node(*node).is_some_and(|node| node.status.state != NodeState::Down);
    let state = if is_there { EndpointState::Serving } else { EndpointState::Idle };
    let endpoint = NetworkEndpoint {
        slot: SlotKey::Replica(1),
        number: *number,
        node: *node,
        state,
        hostname: None,
        task_version: None,
        is_node_down: false,
    };
    NetworkService {
        id: Table::service_of(id),
        name: if is_free(name.as_str()) { name.clone() } else { short() },
        aliases: aliases.iter().filter(|alias| is_free(alias.as_str())).cloned().collect(),
        vip: None,
        ports: Vec::new(),
        endpoints: [(id, endpoint)].into(),
        by_hand: BTreeMap::new(),
        holds: false,
        route_ports: BTreeSet::new(),
        allowed_clients: Default::default(),
        edge: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::attachment::{Wanted, attach},
        testing::{TestHarness, network_spec, node, service},
    };
    use proto::model::NetworkSpec;

    #[test]
    fn other_nodes_find_a_container_by_the_names_that_are_no_services() {
        let mut harness = TestHarness::new();
        let [one, other] = [1, 2].map(|number| harness.add(node(number)));
        let front = harness.add_network(NetworkSpec { attachable: true, ..network_spec("front") });
        harness.create(service("web").constraint("node.hostname==node-2").network(front));
        harness.settle();
        let id = TaskId::from_bits(70);
        let wanted = Wanted {
            network: front,
            aliases: ["db".parse().unwrap(), "sql".parse().unwrap()].into(),
            number: None,
        };
        let made =
            attach(&harness.state, harness.now, one, id, &"shell".parse().unwrap(), &[wanted]).unwrap();
        harness.apply(&made.transaction.unwrap());
        let known = |harness: &TestHarness| {
            let tables = harness.tables();
            let update = tables.of_node(other).next().unwrap().1.in_full(other);
            assert!(update.put_peers.iter().any(|peer| peer.node == one), "it is not reached");
            let found = update.put_services.into_iter().find(|it| it.endpoints.contains_key(&id)).unwrap();
            let aliases: Vec<String> = found.aliases.iter().map(ToString::to_string).collect();
            (found.name.to_string(), aliases.join(" "), found.endpoints[&id].serves())
        };
        assert_eq!(known(&harness), ("shell".into(), "db sql".into(), true));
        // They come later, and have their names all the same.
        harness.create(service("shell").network(front));
        harness.create(service("DB").network(front));
        harness.edit_node(one, |node| node.status.state = NodeState::Down);
        assert_eq!(known(&harness), (id.to_string()[..SHORT_ID].to_owned(), "sql".into(), false));
    }
}
