//! Network updates for nodes during one leadership term, and the tasks that must not stop until the nodes
//! have applied them.

use crate::{
    dispatch::{connection_drain::ConnectionDrains, network_acks::Reached},
    networks::Tables,
    state::State,
};
use proto::model::{NodeId, NodeState, TaskId, Timestamp};
use std::{collections::BTreeSet, sync::Arc};

/// The tables of the newest state that was looked at, and how far nodes are with them.
#[derive(Debug, Default)]
pub struct NetworkUpdates {
    newest: Arc<Tables>,
    drains: ConnectionDrains,
}

impl NetworkUpdates {
    /// The tables of a state, and the nodes to which something of them is news, which are named only to
    /// whoever looks at the state first.
    pub fn follow(&mut self, state: &State, now: Timestamp) -> (Arc<Tables>, BTreeSet<NodeId>) {
        if self.newest.version() == state.version() {
            return (self.newest.clone(), BTreeSet::new());
        }
        let tables = Arc::new(self.newest.next(state));
        // Whoever looks at an older state is woken anyway to look at the newer one.
        if tables.version() < self.newest.version() {
            return (tables, BTreeSet::new());
        }
        let mut concerned = tables.concerned(&self.newest);
        let down = state.nodes_away().filter(|node| node.status.state == NodeState::Down);
        concerned.extend(self.drains.follow(&tables, down.map(|node| node.id).collect(), now));
        self.newest = tables.clone();
        (tables, concerned)
    }

    /// Notes what a node's kernel has; gives the nodes that have news.
    pub fn carried_out(&mut self, node: NodeId, reached: &Reached) -> BTreeSet<NodeId> {
        self.drains.carried_out(node, reached)
    }

    /// The tasks of a node that must not be stopped yet, and when that is to be looked at again.
    pub fn held(&self, node: NodeId, now: Timestamp) -> (BTreeSet<TaskId>, Option<Timestamp>) {
        (self.drains.held(node, now), self.drains.deadline(node, now))
    }

    /// The nodes that have not let go of a task, which runs on the first.
    pub fn silent(&self, node: NodeId, task: TaskId) -> BTreeSet<NodeId> {
        self.drains.silent(node, task)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, network_spec, node, service};

    const NOW: Timestamp = Timestamp(0);

    #[test]
    fn who_has_to_be_told_is_named_once_and_an_older_state_takes_nothing_back() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        let before = harness.state.clone();
        let front = harness.add_network(network_spec("front"));
        harness.create(service("web").network(front));
        harness.settle();
        let mut news = NetworkUpdates::default();
        let (tables, concerned) = news.follow(&harness.state, NOW);
        assert_eq!((tables.of_node(id).count(), concerned), (1, BTreeSet::from([id])));
        assert_eq!(news.follow(&harness.state, NOW).1, BTreeSet::new());
        let (older, concerned) = news.follow(&before, NOW);
        assert_eq!((older.of_node(id).count(), concerned), (0, BTreeSet::new()));
        assert!(Arc::ptr_eq(&news.follow(&harness.state, NOW).0, &tables));
    }

    #[test]
    fn a_task_that_drains_is_held_until_its_nodes_answer_and_anew_under_a_new_leader() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").replicas(2).network(front));
        harness.settle();
        harness.scale(web, 1);
        harness.pass();
        let held = |news: &NetworkUpdates| news.held(id, NOW).0.len();
        for _leader in 0..2 {
            let mut news = NetworkUpdates::default();
            let version = news.follow(&harness.state, NOW).0.version();
            assert_eq!(held(&news), 1);
            let reached = Reached { version, ..Reached::default() };
            assert_eq!(news.carried_out(id, &reached), BTreeSet::from([id]));
            assert_eq!(held(&news), 0);
        }
    }
}
