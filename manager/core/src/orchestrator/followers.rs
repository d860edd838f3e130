//! Followers: one task for each assigned task of the owner (its *host*), in the same slot and on the same node.
//!
//! | Event | Result |
//! | --- | --- |
//! | The owner's task gets a node. | The follower gets a task there, with a new restart history. |
//! | The owner's task ends or is stopped. | The follower's task is stopped. The node stops it before the owner. |
//! | The owner's node is down. | Nothing, until the owner's task is replaced or the node returns. |
//! | The follower's task ends or is outdated. | `restart` or the updater replaces it, beside the same host. |
//! | The follower does not fit its host's node. | The owner's task moves, if both fit another node. |

use super::{new_task, replace, start_order};
use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    queries::{
        budget::{Budget, as_seen},
        contacts::Liveness,
        followers::{hosts, is_last},
        slots::{SlotTasks, age},
    },
    scheduler::{self, TrialIds},
    scope::Scope,
    state::{
        Change, NewTask, State,
        derived::tasks::{holds_node, is_live, is_lost},
        invariants::holds::{is_fenced, pending_reason},
    },
};
use proto::model::{
    DesiredState, IdSource, NodeId, RolloutOrder, Service, SlotKey, Task, TaskState, Timestamp,
};
use std::{collections::BTreeSet, sync::Arc};

/// Creates and stops the tasks of followers.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment, ids: &mut dyn IdSource) -> Decision {
    let mut decision = Decision::default();
    for service in state.followers().filter(|service| scope.covers(service.id, None)) {
        let owner = state.owner_of(&service.spec).map(|owner| owner.id);
        let mut slots: BTreeSet<SlotKey> = service.restarts.keys().copied().collect();
        for id in owner.into_iter().chain([service.id]) {
            slots.extend(scope.slots(state, id).iter().map(|slot| slot.key));
        }
        for slot in slots {
            let changes = settle(state, service, slot, moment.now, ids);
            decision.propose(unchanged(service), changes);
        }
    }
    decision
}

fn settle(
    state: &State,
    service: &Service,
    slot: SlotKey,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Vec<Change> {
    let hosts = hosts(state, &service.spec, slot);
    let tasks: Vec<&Task> = state.tasks_in(service.id, slot).map(Arc::as_ref).collect();
    // Like its owner's, a slot that no longer exists keeps no history.
    let owner = state.owner_of(&service.spec);
    let exists =
        owner.is_some_and(|it| state.tasks_in(it.id, slot).any(|task| task.desired < DesiredState::Remove));
    let desired = if exists { DesiredState::Shutdown } else { DesiredState::Remove };
    let is_hosted = |task: &Task| hosts.iter().any(|host| task.owner == Some(host.id));
    let stopped = tasks.iter().filter(|task| task.desired < desired && !is_hosted(task));
    let mut changes: Vec<Change> =
        stopped.map(|task| Change::SetDesired { task: task.id, desired }).collect();

    let mut has_new_host = false;
    for host in hosts.iter().filter(|host| !is_lost(state, host)) {
        let joined = || tasks.iter().filter(|task| task.owner == Some(host.id));
        if joined().any(|task| is_live(task) || is_last(service, task)) {
            continue;
        }
        has_new_host |= joined().next().is_none();
        // The handover starts it once its predecessors have ended and its dependencies are met.
        let new = new_task(service, slot, DesiredState::Ready, now, ids);
        let new = if tasks.is_empty() { new } else { start_order::defer(state, service, new) };
        changes.push(Change::CreateTask(NewTask { node: host.node, owner: Some(host.id), ..new }));
    }
    // The kernel kills a follower in its owner's PID namespace first, so that exit looks like its own failure.
    if (has_new_host || hosts.is_empty()) && service.restarts.contains_key(&slot) {
        changes.push(Change::SetRestarts { service: service.id, slot, history: None });
    }
    changes
}

/// Binds a follower's replacement to the host of the tasks that it replaces. Other tasks are returned unchanged.
pub(super) fn beside_owner(
    state: &State,
    service: &Service,
    replaced: &SlotTasks<'_>,
    new: NewTask,
) -> NewTask {
    let was_joined = |host: &Task| replaced.live().any(|task| task.owner == Some(host.id));
    match hosts(state, &service.spec, new.slot).into_iter().max_by_key(|host| (was_joined(host), age(host))) {
        Some(host) => NewTask { node: host.node, owner: Some(host.id), ..new },
        None => new,
    }
}

/// Returns whether a follower's slot must keep its task for now, because the owner's task is about to be replaced or is away.
pub(crate) fn awaits_owner(state: &State, service: &Service, slot: SlotKey) -> bool {
    let Some(owner) = state.owner_of(&service.spec) else { return service.spec.task.follows.is_some() };
    let [host] = hosts(state, &service.spec, slot)[..] else { return true };
    // A rollout that has stopped counts only if it is not older than the follower's, as in one release.
    let is_coming = owner.rollout.as_ref().is_some_and(|rollout| {
        let is_as_new = service.rollout.as_ref().is_some_and(|own| own.started_at <= rollout.started_at);
        rollout.state.in_progress() || rollout.state.is_unsettled() && is_as_new
    });
    is_lost(state, host) || is_coming && host.task_version != owner.task_version
}

/// Replaces one task of each owner on whose node a follower is pending, if the scheduler finds a node for both.
pub(crate) fn move_owners(
    state: &State,
    scope: &Scope,
    now: Timestamp,
    liveness: &Liveness,
    ids: &mut dyn IdSource,
) -> Decision {
    let (mut decision, mut moved) = (Decision::default(), BTreeSet::new());
    for service in state.followers().filter(|service| scope.covers(service.id, None)) {
        let Some(owner) = state.owner_of(&service.spec) else { continue };
        for task in state.tasks_unplaced().filter(|task| task.service == service.id && is_stuck(state, task))
        {
            // Changes of nodes and volumes do not put the service in scope.
            decision.lacking.insert(service.id);
            if !moved.contains(&owner.id) && move_owner(state, owner, task, now, liveness, ids, &mut decision)
            {
                moved.insert(owner.id);
            }
        }
    }
    decision
}

/// Returns whether a follower is pending for a reason that does not end by itself.
fn is_stuck(state: &State, task: &Task) -> bool {
    let is_ending =
        |old: &Arc<Task>| holds_node(old) && !is_live(old) && !is_lost(state, old) && !is_fenced(state, old);
    is_live(task)
        && task.status.state == TaskState::Pending
        && matches!(task.slot, SlotKey::Replica(_))
        && pending_reason(state, task, task.node).is_none()
        && !state.tasks_in(task.service, task.slot).any(is_ending)
}

/// Returns the node to which an owner's task would move with the current specs of its followers, if not its own.
pub(crate) fn other_node(
    state: &State,
    owner: &Service,
    key: SlotKey,
    now: Timestamp,
    liveness: &Liveness,
) -> Option<NodeId> {
    let tasks: Vec<&Task> = state.tasks_in(owner.id, key).map(Arc::as_ref).collect();
    let slot = SlotTasks { key, tasks: &tasks };
    let (SlotKey::Replica(_), &[host]) = (key, &slot.live().collect::<Vec<_>>()[..]) else { return None };
    let (mut trial, new) =
        replace(state, owner, &slot, RolloutOrder::StopFirst, now, &mut TrialIds::default());
    trial.push(Change::CreateTask(new));
    let outcome = scheduler::try_replacements(state, owner, trial, now, liveness).remove(&key)?;
    outcome.ok().filter(|node| Some(*node) != host.node)
}

fn move_owner(
    state: &State,
    owner: &Service,
    follower: &Task,
    now: Timestamp,
    liveness: &Liveness,
    ids: &mut dyn IdSource,
    decision: &mut Decision,
) -> bool {
    let tasks: Vec<&Task> = state.tasks_in(owner.id, follower.slot).map(Arc::as_ref).collect();
    let slot = SlotTasks { key: follower.slot, tasks: &tasks };
    // One slot moves at a time.
    let is_moving =
        |task: &Arc<Task>| task.slot != slot.key && is_live(task) && task.status.state < TaskState::Starting;
    let [host] = slot.live().collect::<Vec<_>>()[..] else { return false };
    if follower.owner != Some(host.id)
        || state.tasks_of(owner.id).any(is_moving)
        || other_node(state, owner, slot.key, now, liveness).is_none()
    {
        return false;
    }
    // The handover would stop a start-first replacement, because nothing else makes the old task leave.
    let Some(serving) = Budget::of(state, owner).grant(state, &slot, RolloutOrder::StopFirst) else {
        return false;
    };
    let (mut changes, new) = replace(state, owner, &slot, RolloutOrder::StopFirst, now, ids);
    changes.push(Change::CreateTask(new));
    decision.propose(serving.into_iter().chain(unchanged(owner)).chain([as_seen(follower)]), changes);
    true
}

#[cfg(test)]
#[path = "followers_tests.rs"]
mod tests;
