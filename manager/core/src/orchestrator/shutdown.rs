//! Handover before a host's shutdown: a short drain that leaves the node's settings and its data alone.
//!
//! Stateless tasks move if another node suits them, proxies stop once another serves, and replicated volumes switch over. Jobs,
//! global services and tasks with other data stay, and stop with the host.

use super::{must_leave, takes_tasks};
use crate::{
    queries::{edge::ProxyNodes, placement, replication::can_switch_over},
    state::{Change, Expect, ObjectId, State, Transaction, derived::tasks::holds_node},
};
use proto::model::{Node, NodeId, ServiceMode, Task};

/// Marks a node as shutting down, unless it is marked already or the cluster's feature level is too low.
pub fn begin(state: &State, id: NodeId) -> Option<Transaction> {
    let node = state.node(id).filter(|node| state.has_planned_reboots() && !node.is_shutting_down())?;
    let mut changed = Node::clone(node);
    changed.description.as_mut()?.is_shutting_down = true;
    let expect = vec![Expect { object: ObjectId::Node(id), version: node.version }];
    Some(Transaction { expect, changes: vec![Change::PutNode(Box::new(changed))] })
}

/// Returns the names of the tasks and volumes that a node which shuts down has yet to hand over.
pub fn remaining(state: &State, id: NodeId) -> Vec<String> {
    let Some(node) = state.node(id).filter(|node| node.is_shutting_down()) else { return Vec::new() };
    let is_leaving = |task: &Task| match state.service(task.service) {
        Some(service) if task.spec.task.edge => !ProxyNodes::of(state, service).includes(node),
        _ => must_leave(state, task),
    };
    let tasks = state.tasks_on(id).filter(|task| holds_node(task) && is_leaving(task));
    let groups = state.backups().replication.groups.values().filter(|it| it.pair.primary.node == id);
    let volumes = groups.filter(|group| can_switch_over(state, group)).flat_map(|group| group.volumes.keys());
    let tasks = tasks.map(|task| format!("task {}.{}", task.spec.name, task.slot));
    tasks.chain(volumes.map(|name| format!("volume {name}"))).collect()
}

/// Returns whether a task leaves a node that shuts down.
pub(crate) fn moves(state: &State, task: &Task) -> bool {
    let followers = state.followers_of(&task.spec).into_iter().map(|follower| &*follower.spec);
    matches!(task.spec.mode, ServiceMode::Replicated { .. })
        && followers.chain([&*task.spec]).all(|spec| state.homes_of(spec, task.slot).next().is_none())
        && state.nodes().any(|other| {
            Some(other.id) != task.node && takes_tasks(other) && placement::suits(other, &task.spec.task)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        reconcile::Reconciler,
        testing::{ServiceBuilder, TestHarness, node, service},
    };
    use proto::model::{DesiredState, RolloutOrder, ServiceId, TaskState};

    /// Runs a service on the first of two nodes, which then shuts down.
    fn shutting_down(spec: ServiceBuilder) -> (TestHarness, NodeId, ServiceId) {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let id = harness.create(spec);
        harness.settle();
        harness.add(node(2));
        harness.settle();
        harness.shut_down(first);
        (harness, first, id)
    }

    fn nodes(harness: &TestHarness, service: ServiceId) -> Vec<u128> {
        let running = harness.live(service).into_iter().filter(|it| it.status.state == TaskState::Running);
        running.map(|task| task.node.unwrap().bits()).collect()
    }

    #[test]
    fn stateless_tasks_that_start_first_all_move_at_once() {
        let (mut harness, first, web) =
            shutting_down(service("web").replicas(3).order(RolloutOrder::StartFirst));
        assert_eq!(remaining(&harness.state, first).len(), 3);
        harness.pass();
        assert_eq!(harness.live(web).len(), 6);
        harness.settle();
        assert_eq!((nodes(&harness, web), remaining(&harness.state, first)), (vec![2; 3], vec![]));
    }

    #[test]
    fn tasks_that_stop_first_move_one_at_a_time() {
        let (mut harness, _, web) = shutting_down(service("web").replicas(3));
        harness.pass();
        assert_eq!(harness.tasks(web).iter().filter(|it| it.desired == DesiredState::Shutdown).count(), 1);
        harness.settle();
        assert_eq!(nodes(&harness, web), [2; 3]);
    }

    #[test]
    fn tasks_that_cannot_move_keep_running_and_are_not_awaited() {
        let pinned = service("web").constraint("node.hostname==node-1");
        for spec in [service("db").volume("data"), pinned, service("agent").global()] {
            let (mut harness, first, id) = shutting_down(spec);
            let before = harness.live(id);
            assert_eq!(remaining(&harness.state, first), [""; 0]);
            harness.settle();
            assert_eq!(harness.live(id), before);
        }
    }

    #[test]
    fn an_incremental_pass_moves_tasks_once_another_node_can_take_them() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let web = harness.create(service("web").order(RolloutOrder::StartFirst));
        harness.settle();
        harness.shut_down(first);
        let (mut reconciler, liveness) = (Reconciler::default(), harness.liveness.clone());
        harness.decide(|state, now, ids| reconciler.pass(state, now, ids, &liveness));
        assert_eq!(harness.live(web).len(), 1);
        harness.add(node(2));
        harness.decide(|state, now, ids| reconciler.pass(state, now, ids, &liveness));
        assert_eq!(harness.live(web).len(), 2);
    }

    #[test]
    fn a_node_that_shuts_down_gets_no_new_task() {
        let (mut harness, _, web) = shutting_down(service("web").replicas(0));
        harness.scale(web, 2);
        harness.settle();
        assert_eq!((nodes(&harness, web), harness.tasks(web).len()), (vec![2, 2], 2));
    }
}
