//! What holds of services of several priorities.

use crate::{
    queries::placement,
    state::{State, derived::tasks::is_live},
};
use proptest::{prelude::*, test_runner::TestCaseError};
use proto::model::{Availability, Node, NodeState, Preemption, SlotKey, Task, TaskState};

fn priority(state: &State, task: &Task) -> i32 {
    state.service(task.service).map_or(0, |service| service.spec.priority.value)
}

/// Whoever made room did so for a more important task of a service that has it so.
pub(super) fn check(state: &State) -> Result<(), TestCaseError> {
    for task in state.tasks() {
        let preemptor = task.preempted_by.as_ref().and_then(|preemptor| state.task(preemptor.task));
        let Some(preemptor) = preemptor.filter(|_| state.service(task.service).is_some()) else { continue };
        let names = (&task.spec.name, &preemptor.spec.name);
        prop_assert!(priority(state, task) < priority(state, preemptor), "{names:?}");
        let policy = state.service(preemptor.service).map(|service| service.spec.priority.preemption);
        prop_assert!(policy != Some(Preemption::Never), "{names:?}");
    }
    Ok(())
}

/// In the end no task waits for room that only less important ones have.
pub(super) fn check_converged(state: &State) -> Result<(), TestCaseError> {
    let waits = |task: &&std::sync::Arc<Task>| is_live(task) && task.status.state == TaskState::Pending;
    // Addresses and data bind tasks to nodes as well, which is looked at elsewhere.
    let is_free = |task: &&std::sync::Arc<Task>| {
        let spec = &task.spec;
        spec.task.attachments.is_empty()
            && !spec.uses_ingress_network()
            && spec.task.container.mounts.is_empty()
    };
    let lacks_room = |task: &&std::sync::Arc<Task>| task.status.message.starts_with("no ");
    for task in state.tasks_unplaced().filter(waits).filter(is_free).filter(lacks_room) {
        let policy = state.service(task.service).map(|service| service.spec.priority.preemption);
        let is_own = |node: &&std::sync::Arc<Node>| match task.slot {
            SlotKey::Replica(_) => true,
            SlotKey::Node(own) => own == node.id,
        };
        let found = state.nodes().filter(is_own).find(|node| has_room(state, node, task));
        prop_assert!(
            found.is_none() || policy == Some(Preemption::Never),
            "{} waits, and less important tasks have its room: {}",
            task.spec.name,
            task.status.message
        );
    }
    Ok(())
}

/// Whether a task would fit on a node beside those that matter as much.
fn has_room(state: &State, node: &Node, task: &Task) -> bool {
    let own = priority(state, task);
    let others = || state.tasks_on(node.id).filter(|it| it.is_runnable() && priority(state, it) >= own);
    let memory: u64 = others().map(|other| other.spec.task.reservations.memory_bytes).sum();
    let wanted = task.spec.task.reservations.memory_bytes;
    let mut ports = others().flat_map(|other| other.spec.host_ports());
    node.status.state == NodeState::Ready
        && node.spec.availability == Availability::Active
        && placement::suits(node, &task.spec.task)
        && node.description.as_ref().is_some_and(|said| memory + wanted <= said.memory_bytes)
        && !ports.any(|port| task.spec.host_ports().any(|wanted| wanted.published == port.published))
}
