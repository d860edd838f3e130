//! The nodes that have just returned or joined, to which replicas move by default.
//!
//! Only tasks that were placed without such a node move to it. A cluster in which no node arrives moves nothing, so an upgrade
//! restarts nothing.

use crate::{moment::Moment, orchestrator::takes_tasks, state::State};
use proto::model::{Node, NodeId, Task, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// How long a node must have been available before tasks move to it.
const SETTLE_TIME: Duration = Duration::from_secs(60);
/// The same for a node that failed within this time after a move to it.
const FLAPPING_SETTLE_TIME: Duration = Duration::from_secs(3600);
/// How long tasks then move to it.
const WINDOW: Duration = Duration::from_secs(1800);

pub(super) struct Arrivals {
    /// The nodes that take moves, each with the time of its arrival.
    settled: BTreeMap<NodeId, Timestamp>,
    /// When the next node will have settled.
    pub next_at: Option<Timestamp>,
}

impl Arrivals {
    pub fn of(state: &State, moment: Moment) -> Self {
        let mut found = Self { settled: BTreeMap::new(), next_at: None };
        for node in state.nodes().filter(|node| takes_tasks(node)) {
            let since = node.status.since.max(node.activated_at.unwrap_or_default());
            if since + FLAPPING_SETTLE_TIME + WINDOW <= moment.now {
                continue;
            }
            let wait = if has_flapped(state, node) { FLAPPING_SETTLE_TIME } else { SETTLE_TIME };
            let from = moment.due(since + wait, wait);
            if from > moment.now {
                found.next_at = found.next_at.into_iter().chain([from]).min();
            } else if moment.now < from + WINDOW {
                found.settled.insert(node.id, since);
            }
        }
        found
    }

    pub fn is_empty(&self) -> bool {
        self.settled.is_empty()
    }

    /// Returns whether a task may move to some node.
    pub fn may_move(&self, task: &Task) -> bool {
        self.settled.keys().any(|&node| self.may_move_to(task, node))
    }

    pub fn may_move_to(&self, task: &Task, node: NodeId) -> bool {
        self.settled.get(&node).is_some_and(|&since| task.created_at < since)
    }
}

/// Returns whether a node went down with a task that had just moved to it. Before a planned shutdown, that task has ended.
fn has_flapped(state: &State, node: &Node) -> bool {
    let returned = node.status.since;
    state.tasks_on(node.id).any(|task| {
        let was_lost = !task.status.state.is_terminal() || task.status.at >= returned;
        was_lost
            && task
                .moved
                .as_ref()
                .is_some_and(|it| it.at < returned && returned < it.at + FLAPPING_SETTLE_TIME)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ServiceBuilder, TestHarness, node, service};
    use proto::model::{DesiredState, RebalanceMode, RolloutOrder, ServiceId};

    const SECOND: NodeId = NodeId::from_bits(2);

    /// Runs services on the first of two nodes, because the second was down. It has just returned.
    fn returned<const N: usize>(services: [ServiceBuilder; N]) -> (TestHarness, [ServiceId; N]) {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.spec.rebalance.mode = RebalanceMode::default());
        (1..=2).for_each(|number| _ = harness.add(node(number)));
        let ids = services.map(|service| harness.create(service));
        harness.settle();
        crash(&mut harness);
        (harness, ids)
    }

    fn crash(harness: &mut TestHarness) {
        harness.offline.insert(SECOND);
        harness.run_for(Duration::from_secs(30));
        harness.offline.clear();
        harness.run_for(Duration::from_secs(1));
    }

    fn on_second(harness: &TestHarness, service: ServiceId) -> usize {
        harness.live(service).iter().filter(|task| task.node == Some(SECOND)).count()
    }

    #[test]
    fn replicas_return_a_minute_after_their_node_and_single_tasks_stay() {
        let (mut harness, ids) =
            returned([service("web").replicas(6), service("a"), service("b"), service("c")]);
        harness.run_for(SETTLE_TIME / 2);
        assert_eq!(on_second(&harness, ids[0]), 0);
        harness.run_for(SETTLE_TIME);
        assert_eq!(ids.map(|id| on_second(&harness, id)), [3, 0, 0, 0]);
    }

    #[test]
    fn a_move_follows_the_update_order() {
        for (order, desired) in [
            (RolloutOrder::StopFirst, DesiredState::Ready),
            (RolloutOrder::StartFirst, DesiredState::Running),
        ] {
            let (mut harness, [web]) = returned([service("web").replicas(2).order(order)]);
            harness.now = harness.now + SETTLE_TIME;
            harness.hear_all();
            (0..2).for_each(|_| drop(harness.pass()));
            let moved = harness.live(web).into_iter().find(|task| task.moved.is_some());
            assert_eq!(moved.map(|task| task.desired), Some(desired));
        }
    }

    #[test]
    fn a_node_that_fails_again_gets_nothing_for_an_hour() {
        let (mut harness, [web]) = returned([service("web").replicas(2)]);
        harness.run_for(2 * SETTLE_TIME);
        assert_eq!(on_second(&harness, web), 1);
        crash(&mut harness);
        harness.run_for(FLAPPING_SETTLE_TIME - SETTLE_TIME);
        assert_eq!(on_second(&harness, web), 0);
        harness.run_for(2 * SETTLE_TIME);
        assert_eq!(on_second(&harness, web), 1);
    }

    #[test]
    fn the_end_of_a_drain_is_an_arrival_and_another_update_is_not() {
        use proto::model::Availability::{Active, Drain};
        let (mut harness, [web]) = returned([service("web").replicas(2)]);
        harness.now = harness.now + SETTLE_TIME + WINDOW;
        let counts = [Active, Drain, Active].map(|availability| {
            let node = harness.state.node(SECOND).unwrap();
            let labels = [("version".to_owned(), node.version.to_string())].into();
            let spec = proto::model::NodeSpec { availability, labels, ..node.spec.clone() };
            let update = crate::requests::node::update(
                &harness.state,
                node,
                node.version,
                spec,
                &[].into(),
                harness.now,
            );
            harness.apply(&update.unwrap());
            harness.run_for(2 * SETTLE_TIME);
            on_second(&harness, web)
        });
        assert_eq!(counts, [0, 0, 1]);
    }

    #[test]
    fn an_old_imbalance_stays_when_the_default_takes_effect() {
        let (mut harness, [web]) = returned([service("web").replicas(2)]);
        for mode in [RebalanceMode::Off, RebalanceMode::Replicas] {
            harness.edit_cluster(|cluster| cluster.spec.rebalance.mode = mode);
            harness.run_for(SETTLE_TIME + WINDOW);
            assert_eq!(on_second(&harness, web), 0);
        }
    }
}
