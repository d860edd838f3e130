//! Host-mode ports in start-first replacements.
//!
//! A node binds a port only once, so a replacement can start first only on another node that has the port free. Without such a node it
//! would wait for the task that it replaces, so the slot falls back to stop-first.

use super::global;
use crate::{
    queries::slots::Slots,
    state::{
        State,
        derived::tasks::{holds_node, is_live, runs},
        host_ports,
        invariants::ports::PortNumber,
    },
};
use proto::model::{Node, NodeId, ServiceId, ServiceSpec, SlotKey, Task};
use std::collections::BTreeSet;

/// Whether a new task of `spec` could get its host ports only after the slot's running task has stopped.
pub(super) fn blocks_replacement(
    state: &State,
    service: ServiceId,
    slot: SlotKey,
    spec: &ServiceSpec,
) -> bool {
    let ports: Vec<PortNumber> = host_ports(spec).collect();
    let conflicts = |task: &Task| host_ports(&task.spec).any(|port| ports.contains(&port));
    if ports.is_empty()
        || !state.tasks_in(service, slot).any(|task| is_live(task) && runs(state, task) && conflicts(task))
    {
        return false;
    }
    if matches!(slot, SlotKey::Node(_)) {
        return true;
    }

    // Other slots release their ports as they are replaced, and their unplaced tasks each take a node.
    let (mut released, mut unplaced) = (BTreeSet::<NodeId>::new(), 0);
    let slots = Slots::of(state, service);
    for other in slots.iter().filter(|other| other.key != slot) {
        let stopping = other.tasks.iter().copied().filter(|task| !is_live(task));
        let leaving = stopping.chain(other.overtaken()).filter(|task| holds_node(task) && conflicts(task));
        released.extend(leaving.filter_map(|task| task.node));
        unplaced += other.live().filter(|task| task.node.is_none() && conflicts(task)).count();
    }
    let homes: Vec<NodeId> = state.homes_of(spec, slot).map(|(_, node)| node).collect();
    let is_free = |node: &Node| {
        let load = state.load_of(node.id);
        released.contains(&node.id) || !ports.iter().any(|&port| load.has_port(port))
    };
    let eligible =
        state.nodes().filter(|node| homes.iter().all(|&home| home == node.id) && global::takes(node, spec));
    eligible.filter(|node| is_free(node)).nth(unplaced).is_none()
}

#[cfg(test)]
mod tests {
    use crate::testing::{ServiceBuilder, TestHarness, node, service};
    use proto::model::{RolloutOrder, RolloutState, TaskState};
    use std::time::Duration;

    fn proxy() -> ServiceBuilder {
        service("proxy").host_port(8081).order(RolloutOrder::StartFirst)
    }

    /// Updates the service to completion on that many nodes, and returns the lowest number of tasks that were running.
    fn fewest_running(nodes: u32, service: ServiceBuilder) -> usize {
        let mut harness = TestHarness::new();
        for number in 1..=nodes {
            harness.add(node(number).label("number", &number.to_string()));
        }
        let id = harness.create(service);
        harness.settle();
        harness.update_image(id, "app:2");
        let mut fewest = usize::MAX;
        for _ in 0..60 {
            harness.now = harness.now + Duration::from_secs(1);
            harness.pass();
            harness.agents_obey();
            let running =
                harness.tasks(id).iter().filter(|task| task.status.state == TaskState::Running).count();
            fewest = fewest.min(running);
        }
        assert_eq!(harness.service(id).rollout.as_ref().unwrap().state, RolloutState::Completed);
        assert!(harness.live(id).iter().all(|task| task.spec.task.container.image == "app:2"));
        fewest
    }

    #[test]
    fn without_a_node_that_has_the_port_free_the_old_task_stops_first() {
        assert_eq!(fewest_running(1, proxy()), 0);
        assert_eq!(fewest_running(3, proxy().replicas(3)), 2);
        assert_eq!(fewest_running(3, proxy().replicas(3).parallelism(2)), 1);
        assert_eq!(fewest_running(3, proxy().constraint("node.labels.number==1")), 0);
    }

    #[test]
    fn a_global_service_stops_first() {
        assert_eq!(fewest_running(3, proxy().global()), 2);
    }

    #[test]
    fn one_spare_node_keeps_every_slot_start_first() {
        assert_eq!(fewest_running(2, proxy()), 1);
        assert_eq!(fewest_running(4, proxy().replicas(3)), 3);
        assert_eq!(fewest_running(4, proxy().replicas(3).parallelism(2)), 3);
    }
}
