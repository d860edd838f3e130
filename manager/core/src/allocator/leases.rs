//! What nodes hold of networks: the ingress network takes every node in, and what is not needed any
//! more is given back.

use crate::{
    Decision,
    ipam::Numbers,
    liveness::lost_at,
    moment::Moment,
    networks,
    scope::Scope,
    state::{Change, State, derived::tasks::holds_node},
};
use proto::model::{BLOCK_SIZE, Network, NetworkId, Node, NodeId, NodeLease, NodeState};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Takes every node into the ingress network while a port is published there. Nodes for which no
/// address is left stay outside.
pub(super) fn join_ingress(state: &State, moment: Moment, decision: &mut Decision) {
    let is_open =
        |network: &&Arc<Network>| state.is_ingress_used() && network.nodes.len() < state.count_nodes();
    let Some(network) = networks::ingress(state).filter(is_open) else { return };
    let is_new = |node: &&Arc<Node>| {
        !network.nodes.contains_key(&node.id) && networks::hidden_by(network, node).is_none()
    };
    let mut numbers = None;
    for node in state.nodes().filter(is_new).filter(|node| !is_forgotten(node, moment)) {
        let numbers = numbers.get_or_insert_with(|| Numbers::of(state, network));
        if let Some(lease) = numbers.join(node.id) {
            let lease = Some(lease);
            decision.propose(None, [Change::SetNodeLease { network: network.id, node: node.id, lease }]);
        }
    }
}

/// Takes back what nodes hold of networks in which they have no container, and blocks of which no number is
/// used. It comes after the scheduler, so that a task that replaces another finds all in place.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment) -> Decision {
    let mut decision = Decision::default();
    for network in scope.networks(state).filter(|network| !network.nodes.is_empty()) {
        let is_for_all = network.spec.ingress && state.is_ingress_used();
        let mut attached = BTreeMap::<NodeId, BTreeSet<u32>>::new();
        for it in network.containers.values() {
            attached.entry(it.node).or_default().insert(it.number / BLOCK_SIZE);
        }
        let some = scope.nodes_in(network.id);
        let all = some.is_none().then(|| network.nodes.iter()).into_iter().flatten();
        let some = some.into_iter().flatten().filter_map(|id| network.nodes.get_key_value(id));
        for (&id, lease) in all.chain(some) {
            let stays =
                is_for_all && state.node(id).is_some_and(|node| stays_for(node, moment, &mut decision));
            let of_containers = attached.remove(&id).unwrap_or_default();
            let needed = match blocks_used(state, network.id, id, lease, of_containers) {
                Some(blocks) => Some(NodeLease { blocks: &lease.blocks & &blocks, ..lease.clone() }),
                None if stays => Some(only_router(lease)),
                None => None,
            };
            if needed.as_ref() != Some(lease) {
                let change = Change::SetNodeLease { network: network.id, node: id, lease: needed };
                decision.propose(None, [change]);
            }
        }
    }
    decision
}

/// The blocks in which tasks of a node, its router, or the containers beside them have a number; `None` if neither tasks nor
/// containers are in the network.
fn blocks_used(
    state: &State,
    network: NetworkId,
    node: NodeId,
    lease: &NodeLease,
    mut used: BTreeSet<u32>,
) -> Option<BTreeSet<u32>> {
    let addresses = state.tasks_on(node).filter(|task| holds_node(task)).flat_map(|task| &task.addresses);
    let of_tasks = addresses.filter(|address| address.network == network);
    used.extend(of_tasks.map(|address| address.number / BLOCK_SIZE));
    if used.is_empty() {
        return None;
    }
    used.insert(lease.number / BLOCK_SIZE);
    Some(used)
}

fn only_router(lease: &NodeLease) -> NodeLease {
    let mut lease = lease.clone();
    lease.blocks.retain(|&block| block == lease.number / BLOCK_SIZE);
    lease
}

/// Whether a node is to take part in the ingress network; wakes when that may change.
fn stays_for(node: &Node, moment: Moment, decision: &mut Decision) -> bool {
    if node.status.state == NodeState::Down && !is_forgotten(node, moment) {
        decision.wake(lost_at(node, moment));
    }
    !is_forgotten(node, moment)
}

/// Whether a node was down for so long that its tasks count as lost.
fn is_forgotten(node: &Node, moment: Moment) -> bool {
    node.status.state == NodeState::Down && lost_at(node, moment) <= moment.now
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        liveness::ORPHANED_AFTER,
        testing::{TestHarness, network_spec, node, service},
    };
    use std::time::Duration;

    #[test]
    fn a_node_takes_part_in_a_network_as_long_as_a_task_of_its_own_does() {
        let mut harness = TestHarness::new();
        let ids = [1, 2].map(|n| harness.add(node(n)));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").replicas(2).network(front));
        harness.settle();
        let members = |harness: &TestHarness| {
            harness.state.network(front).unwrap().nodes.keys().copied().collect::<Vec<_>>()
        };
        assert_eq!(members(&harness), ids);
        harness.drain(ids[0]);
        harness.settle();
        assert_eq!(members(&harness), ids[1..]);
        harness.remove(web);
        harness.settle();
        assert_eq!((members(&harness), harness.state.held_in(front).count()), (vec![], 0));
    }

    #[test]
    fn a_block_of_which_no_number_is_used_is_given_back() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").replicas(20).network(front));
        harness.settle();
        let blocks = |harness: &TestHarness| harness.state.network(front).unwrap().nodes[&id].blocks.clone();
        assert_eq!(blocks(&harness), [0, 1].into());
        harness.scale(web, 1);
        harness.settle();
        assert_eq!(blocks(&harness), [0].into());
    }

    #[test]
    fn every_node_takes_part_in_the_ingress_network_while_a_port_is_published_there() {
        let mut harness = TestHarness::new();
        let ids = [1, 2].map(|n| harness.add(node(n)));
        let web = harness.create(service("web").ingress_port(80));
        harness.settle();
        let members = |harness: &TestHarness| {
            networks::ingress(&harness.state).unwrap().nodes.keys().copied().collect::<Vec<_>>()
        };
        assert_eq!(members(&harness), ids);
        harness.offline.insert(ids[1]);
        harness.run_for(Duration::from_secs(3600));
        assert_eq!(members(&harness), ids, "it may come back");
        harness.run_for(ORPHANED_AFTER);
        harness.pass();
        assert_eq!(members(&harness), ids[..1]);
        harness.offline.clear();
        harness.settle();
        assert_eq!(members(&harness), ids);
        harness.remove(web);
        harness.settle();
        assert_eq!(members(&harness), vec![]);
    }
}
