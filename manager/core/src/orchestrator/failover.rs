//! Failover: a replica whose node is down is kept until its replacement, the substitute, has a node.
//!
//! ```text
//! node down -> substitute pending -+-> it gets a node: the same transaction stops the lost task
//!                                  '-> the node returns -+-> the task has failed: the substitute replaces it
//!                                                        '-> otherwise: the substitute is withdrawn
//! ```
//!
//! None of this counts as a restart. Until the returned node has had time to report, the scheduler skips the substitute.

use super::{new_task, start_order};
use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    queries::{
        budget::as_seen,
        failover::{REPORT_WAIT, SUBSTITUTE_MARK, is_keepable, is_substitute},
        slots::SlotTasks,
    },
    scope::Scope,
    state::{
        Change, NewTask, State,
        derived::{
            services::slot_spec,
            tasks::{holds_node, is_live, is_lost},
        },
    },
};
use proto::model::{DesiredState, IdSource, Service, SlotKey, Task, TaskState, Timestamp};

/// Creates and withdraws substitutes.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment, ids: &mut dyn IdSource) -> Decision {
    let mut decision = Decision::default();
    for service in
        scope.services(state).filter(|service| !service.removing && service.spec.task.follows.is_none())
    {
        for slot in scope.slots(state, service.id).iter().filter(|it| matches!(it.key, SlotKey::Replica(_))) {
            if let Some(substitute) = slot.live().find(|task| is_substitute(task)) {
                decision.turn_to_slot(service.id, slot.key);
                let changes = resolve(state, service, &slot, substitute, moment, ids, &mut decision);
                decision.propose([as_seen(substitute)].into_iter().chain(unchanged(service)), changes);
            } else if needs_substitute(state, service, &slot) {
                let waits = slot.tasks.iter().any(|task| !is_live(task) && holds_node(task));
                let desired = if waits { DesiredState::Ready } else { DesiredState::Running };
                let new = new_task(service, slot.key, desired, moment.now, ids);
                let substitute = NewTask { start_after: Some(SUBSTITUTE_MARK), ..new };
                decision.propose(unchanged(service), [Change::CreateTask(substitute)]);
            }
        }
    }
    decision
}

/// Returns whether a task is lost, and stays live because no other task of its slot is on a reachable node. A follower stays as
/// long as its owner.
pub(super) fn is_kept(state: &State, slot: &SlotTasks<'_>, task: &Task) -> bool {
    let is_last = || slot.live().all(|other| !holds_node(other) || is_lost(state, other));
    is_lost(state, task) && (is_follower(state, task) || is_keepable(state, task) && is_last())
}

/// Returns whether a global task's node reported its failure on returning. A replica has a substitute for that case.
pub(super) fn has_died_with_node(state: &State, task: &Task, moment: Moment) -> bool {
    let SlotKey::Node(node) = task.slot else { return false };
    let has_just_returned = |since: Timestamp| {
        task.created_at < since && moment.now < moment.due(since + REPORT_WAIT, REPORT_WAIT)
    };
    task.status.state == TaskState::Failed
        && state.node(node).is_some_and(|node| has_just_returned(node.status.since))
}

fn is_follower(state: &State, task: &Task) -> bool {
    task.owner.is_some()
        && state.service(task.service).is_some_and(|service| service.spec.task.follows.is_some())
}

fn needs_substitute(state: &State, service: &Service, slot: &SlotTasks<'_>) -> bool {
    let is_of_earlier_run =
        |task: &Task| service.spec.mode.is_job() && task.task_version != service.task_version;
    slot.live().any(|task| is_kept(state, slot, task) && !is_of_earlier_run(task))
        && slot.live().all(|task| task.status.state >= TaskState::Assigned)
}

/// Returns the changes that stop a substitute or its predecessors, once it is clear which of them the slot needs.
fn resolve(
    state: &State,
    service: &Service,
    slot: &SlotTasks<'_>,
    substitute: &Task,
    moment: Moment,
    ids: &mut dyn IdSource,
    decision: &mut Decision,
) -> Vec<Change> {
    let predecessors = slot.live().filter(|task| task.id != substitute.id);
    let (kept, over): (Vec<&Task>, Vec<&Task>) = predecessors.partition(|task| is_keepable(state, task));
    let is_outdated = !kept.is_empty() && substitute.task_version != slot_spec(service, slot.key).1;
    if is_outdated || over.iter().any(|task| task.status.state == TaskState::Complete) {
        return vec![stop(substitute)];
    }
    if !over.is_empty() {
        let mut changes: Vec<Change> = over.iter().copied().map(stop).collect();
        // The node has rebooted. A substitute would start without waiting for its dependencies.
        if kept.is_empty()
            && over.iter().any(|task| !is_lost(state, task))
            && start_order::applies(state, service)
        {
            let new = new_task(service, slot.key, DesiredState::Ready, moment.now, ids);
            changes.extend([stop(substitute), Change::CreateTask(start_order::defer(state, service, new))]);
        }
        return changes;
    }
    // A change of volume bindings puts only the service in scope.
    if kept.iter().any(|task| state.homes_of(&task.spec, task.slot).next().is_some()) {
        decision.wait(service.id, slot.key);
    }
    let returned = kept.iter().filter(|task| !is_lost(state, task)).filter_map(|task| state.node(task.node?));
    match returned.map(|node| moment.due(node.status.since + REPORT_WAIT, REPORT_WAIT)).min() {
        Some(at) if at <= moment.now => return vec![stop(substitute)],
        Some(at) => decision.wake(at),
        None => {}
    }
    Vec::new()
}

fn stop(task: &Task) -> Change {
    Change::SetDesired { task: task.id, desired: DesiredState::Shutdown }
}

#[cfg(test)]
#[path = "failover_tests.rs"]
mod tests;
