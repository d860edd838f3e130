//! The nodes that have an edge proxy. Only they get the proxies' configuration, and only their reports of requests count.

use crate::state::{
    State,
    derived::{edge_service::edge_service, tasks::holds_node},
};
use proto::model::{NodeId, NodeState, SlotKey, TaskState};
use std::collections::BTreeSet;

/// Returns whether a node has an edge task that has not ended. A proxy needs its configuration before it can start, and until its
/// last connection has closed.
pub fn has_proxy(state: &State, node: NodeId) -> bool {
    edge_service(state)
        .is_some_and(|service| state.tasks_in(service.id, SlotKey::Node(node)).any(|task| holds_node(task)))
}

/// Returns the nodes on which a proxy is running, except those that are down.
pub fn running_proxies(state: &State) -> BTreeSet<NodeId> {
    let tasks = edge_service(state).into_iter().flat_map(|service| state.tasks_of(service.id));
    let running = tasks.filter(|task| task.status.state == TaskState::Running);
    let nodes = running.filter_map(|task| state.node(task.node?));
    nodes.filter(|node| node.status.state != NodeState::Down).map(|node| node.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        dispatch::{network_acks::Reached, network_updates::NetworkUpdates},
        state::Change,
        testing::{TestHarness, node, service},
    };
    use proto::model::{DesiredState, ServiceId, Task};

    /// Returns two managers with proxies, a worker, and a routed service with two tasks.
    fn routed() -> (TestHarness, [NodeId; 3], ServiceId) {
        let mut harness = TestHarness::new();
        let nodes = [node(1).manager(), node(2).manager(), node(3)].map(|node| harness.add(node));
        let web = harness.create(service("web").replicas(2).route("shop.test", 8000));
        harness.settle();
        (harness, nodes, web)
    }

    /// Stops a task, and checks that it is held until the last of the nodes has applied that.
    fn assert_drains(harness: &mut TestHarness, nodes: [NodeId; 3], task: &Task) {
        harness.change(Change::SetDesired { task: task.id, desired: DesiredState::Shutdown });
        let mut updates = NetworkUpdates::default();
        let reached = Reached {
            version: updates.follow(&harness.state, harness.now).0.version(),
            ..Reached::default()
        };
        let held = |updates: &NetworkUpdates| updates.held(task.node.unwrap(), harness.now).0;
        for node in nodes.into_iter().rev() {
            assert_eq!(held(&updates), BTreeSet::from([task.id]));
            updates.carried_out(node, &reached);
        }
        assert_eq!(held(&updates), BTreeSet::new());
    }

    #[test]
    fn a_node_has_a_proxy_until_its_edge_task_has_ended() {
        let (mut harness, nodes, _) = routed();
        assert_eq!(nodes.map(|node| has_proxy(&harness.state, node)), [true, true, false]);
        let task = harness.live(harness.edge()).into_iter().find(|task| task.node == Some(nodes[0])).unwrap();
        harness.change(Change::SetDesired { task: task.id, desired: DesiredState::Shutdown });
        assert!(has_proxy(&harness.state, nodes[0]));
        harness.report(&task, TaskState::Shutdown);
        assert!(!has_proxy(&harness.state, nodes[0]));
        assert_eq!(running_proxies(&harness.state), BTreeSet::from([nodes[1]]));
    }

    #[test]
    fn a_proxy_on_a_node_that_is_down_does_not_count_as_running() {
        let (mut harness, nodes, _) = routed();
        harness.edit_node(nodes[1], |node| node.status.state = NodeState::Down);
        assert_eq!(running_proxies(&harness.state), BTreeSet::from([nodes[0]]));
    }

    #[test]
    fn a_routed_task_stops_only_after_the_proxies_nodes_have_removed_it() {
        let (mut harness, nodes, web) = routed();
        let task = harness.live(web)[0].clone();
        assert_drains(&mut harness, nodes, &task);
    }

    #[test]
    fn a_proxy_stops_only_after_all_nodes_have_removed_it() {
        let (mut harness, nodes, _) = routed();
        let task = harness.live(harness.edge())[0].clone();
        assert_drains(&mut harness, nodes, &task);
    }
}
