//! Reaper: forgets tasks and services of which nothing is left.
//!
//! A task may be forgotten once nothing of it can be on a node: it never had one, its end is
//! confirmed, it was orphaned, or its node was removed. Of these go
//!
//! - those to be removed, and those that were stopped before they had a node;
//! - per slot the oldest ones beyond the cluster's history limit.
//!
//! Those that were moved in vain stay as long as the task that they were to replace, so that it is not moved for ever.
//! The last task of a slot stays while there is no other: it shows why the slot is empty. A service
//! that is being removed has its tasks stopped, and goes with the last of them.

use crate::{
    Decision,
    decision::unchanged,
    queries::slots::{self, SlotTasks, Slots},
    scope::Scope,
    state::{
        Change, State,
        derived::tasks::{holds_node, is_live},
    },
    updater::preflight,
    volumes::adoption_source,
};
use proto::model::{DesiredState, Service, Task, TaskState};
use std::cmp::Reverse;

/// Forgets what is over.
pub(crate) fn decide(state: &State, scope: &Scope) -> Decision {
    let mut decision = Decision::default();
    let limit = state.cluster().map_or(0, |cluster| cluster.spec.task_history_limit as usize);
    for service in scope.services(state) {
        let slots = scope.slots(state, service.id);
        if service.removing {
            remove(state, service, &slots, &mut decision);
            continue;
        }
        for slot in slots.iter() {
            for change in slot.tasks.iter().filter_map(|task| preflight::discard(service, task)) {
                decision.propose(unchanged(service), [change]);
            }
            forget_removed(state, &slot, &mut decision);
            trim_history(state, service, &slot, limit, &mut decision);
        }
    }
    decision
}

/// Whether nothing of the task can be on a node.
fn is_gone(state: &State, task: &Task) -> bool {
    !holds_node(task) || task.node.is_none_or(|node| state.node(node).is_none())
}

fn forget(task: &Task) -> [Change; 1] {
    [Change::DeleteTask(task.id)]
}

fn remove(state: &State, service: &Service, slots: &Slots<'_>, decision: &mut Decision) {
    let mut left = 0;
    for task in slots.iter().flat_map(|slot| slot.tasks) {
        if is_gone(state, task) {
            decision.propose(None, forget(task));
            continue;
        }
        left += 1;
        if task.desired < DesiredState::Remove {
            let change = Change::SetDesired { task: task.id, desired: DesiredState::Remove };
            decision.propose(unchanged(service), [change]);
        }
    }
    if left == 0 && state.tasks_of(service.id).all(|task| is_gone(state, task)) {
        decision.propose(unchanged(service), [Change::DeleteService(service.id)]);
    }
}

fn forget_removed(state: &State, slot: &SlotTasks<'_>, decision: &mut Decision) {
    let never_placed = |task: &Task| {
        !is_live(task) && task.status.state < TaskState::Assigned && !task.is_active_preflight()
    };
    let is_over =
        |task: &&&Task| (task.desired == DesiredState::Remove && is_gone(state, task)) || never_placed(task);
    for task in slot.tasks.iter().filter(is_over) {
        decision.propose(None, forget(task));
    }
}

fn trim_history(
    state: &State,
    service: &Service,
    slot: &SlotTasks<'_>,
    limit: usize,
    decision: &mut Decision,
) {
    let is_history = |task: &&Task| {
        task.desired == DesiredState::Shutdown
            && task.status.state >= TaskState::Assigned
            && is_gone(state, task)
            && !slot.was_moved_in_vain(task)
    };
    let mut history: Vec<&Task> = slot.tasks.iter().copied().filter(is_history).collect();
    history.sort_by_key(|task| Reverse(slots::age(task)));
    // A failed preflight shows why the slot still has its old task.
    let is_blocked = history
        .first()
        .is_some_and(|last| last.preflight && slot.live().all(|task| slots::age(task) < slots::age(last)));
    let kept = if slot.live().next().is_some() && !is_blocked { limit } else { limit.max(1) };
    // Its node would delete the anonymous volume that the next task adopts.
    let needed = adoption_source(state, &service.spec, slot.key).map(|(_, task)| task.id);
    for task in history.into_iter().skip(kept).filter(|task| Some(task.id) != needed) {
        decision.propose(None, forget(task));
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{TestHarness, node, service};
    use proto::model::{RestartCondition, TaskState};

    fn harness(history_limit: u32) -> TestHarness {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.spec.task_history_limit = history_limit);
        harness.add(node(1));
        harness
    }

    #[test]
    fn the_oldest_ended_tasks_of_a_slot_are_forgotten_beyond_the_limit() {
        let mut harness = harness(2);
        let web = harness.create(service("web").replicas(1));
        harness.settle();
        for _ in 0..4 {
            harness.fail_one(web);
            harness.settle();
        }
        let mut states = harness.states(web);
        states.sort();
        assert_eq!(states, [TaskState::Running, TaskState::Failed, TaskState::Failed]);
    }

    #[test]
    fn the_last_task_of_a_slot_that_was_given_up_is_kept() {
        let mut harness = harness(0);
        let web = harness
            .create(service("web").replicas(1).restart(|policy| policy.condition = RestartCondition::None));
        harness.settle();
        harness.fail_one(web);
        harness.settle();
        assert_eq!(harness.states(web), [TaskState::Failed]);
    }

    #[test]
    fn a_task_is_kept_until_its_node_confirms_the_end() {
        let mut harness = harness(5);
        let web = harness.create(service("web").replicas(1));
        harness.settle();
        harness.scale(web, 0);
        harness.pass();
        assert_eq!(harness.states(web), [TaskState::Running]);
        harness.settle();
        assert_eq!(harness.states(web), []);
    }

    #[test]
    fn a_service_goes_when_its_last_task_has_ended() {
        let mut harness = harness(5);
        let web = harness.create(service("web").replicas(2));
        harness.settle();
        harness.remove(web);
        harness.pass();
        assert!(harness.state.service(web).is_some());
        harness.settle();
        assert!(harness.state.service(web).is_none());
    }

    #[test]
    fn the_name_of_a_service_that_is_being_removed_is_free() {
        let mut harness = harness(5);
        let old = harness.create(service("web").replicas(1));
        harness.settle();
        harness.remove(old);
        let new = harness.create(service("web").replicas(1));
        assert_eq!(harness.state.service_named(&"web".parse().unwrap()).unwrap().id, new);
        harness.settle();
        assert!(harness.state.service(old).is_none());
        assert_eq!(harness.state.service_named(&"web".parse().unwrap()).unwrap().id, new);
    }

    #[test]
    fn a_task_that_never_had_a_node_is_forgotten_as_soon_as_it_is_stopped() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").replicas(1));
        harness.settle();
        harness.scale(web, 0);
        harness.pass();
        assert_eq!(harness.states(web), []);
    }
}
