//! Followers and the tasks of their owners. `orchestrator::followers` has the rules.

use super::slots::SlotTasks;
use crate::state::{
    State,
    derived::tasks::{holds_node, is_live},
};
use proto::model::{
    RestartCondition, Service, ServiceSpec, SlotKey, Task, TaskState, container::STOP_GRACE_PERIOD,
};
use std::{sync::Arc, time::Duration};

/// Returns the service that decides how many tasks a service has: its owner, or else itself.
pub(crate) fn scaled_by<'a>(state: &'a State, service: &'a Service) -> &'a Service {
    state.owner_of(&service.spec).map_or(service, Arc::as_ref)
}

/// Returns the other services that run wherever a service does: its followers, or its owner and that one's other followers.
pub(crate) fn companions<'a>(state: &'a State, spec: &ServiceSpec) -> Vec<&'a Arc<Service>> {
    let Some(owner) = state.owner_of(spec) else { return state.followers_of(spec) };
    let others = state.followers_of(&owner.spec).into_iter().filter(|other| other.spec.name != spec.name);
    others.chain([owner]).collect()
}

/// Returns the owner's tasks in a slot that need a task of the follower. There are two during a start-first replacement.
pub(crate) fn hosts<'a>(state: &'a State, follower: &ServiceSpec, slot: SlotKey) -> Vec<&'a Task> {
    let tasks = state.owner_of(follower).into_iter().flat_map(|owner| state.tasks_in(owner.id, slot));
    tasks.map(Arc::as_ref).filter(|task| is_live(task) && holds_node(task)).collect()
}

/// Returns the tasks of a follower that joined a task, including those that have ended.
fn joined<'a>(
    state: &'a State,
    follower: &Service,
    owner: &'a Task,
) -> impl Iterator<Item = &'a Task> + use<'a> {
    state.tasks_in(follower.id, owner.slot).map(Arc::as_ref).filter(|task| task.owner == Some(owner.id))
}

/// Returns the tasks of all followers that joined a task.
pub(crate) fn tasks_following<'a>(state: &'a State, owner: &'a Task) -> impl Iterator<Item = &'a Task> {
    state.followers_of(&owner.spec).into_iter().flat_map(move |follower| joined(state, follower, owner))
}

/// Returns whether each follower has a task in this one's namespaces that is ready, or has completed for good.
pub(crate) fn are_ready(state: &State, owner: &Task) -> bool {
    state.followers_of(&owner.spec).into_iter().all(|follower| {
        joined(state, follower, owner).any(|task| {
            is_live(task) && task.status.state == TaskState::Running && task.status.is_ready()
                || task.status.state == TaskState::Complete && is_last(follower, task)
        })
    })
}

/// Returns whether the followers of a task are not ready, and none has failed yet.
pub(crate) fn are_starting(state: &State, owner: &Task) -> bool {
    !are_ready(state, owner) && !tasks_following(state, owner).any(|task| task.status.state.is_terminal())
}

/// Returns whether a follower of a task has failed, and will not be restarted.
pub(crate) fn have_failed(state: &State, owner: &Task) -> bool {
    state.followers_of(&owner.spec).into_iter().any(|follower| {
        joined(state, follower, owner)
            .any(|task| task.status.state != TaskState::Complete && is_last(follower, task))
    })
}

/// Returns the longest that a task's node takes to kill it: its followers stop first, and `pre_stop` has its own grace period.
pub(crate) fn stop_time(state: &State, task: &Task) -> Duration {
    let own = |task: &Task| {
        let container = &task.spec.task.container;
        let grace = container.stop_grace_period.unwrap_or(STOP_GRACE_PERIOD);
        if container.pre_stop.is_empty() { grace } else { grace.saturating_mul(2) }
    };
    own(task).saturating_add(tasks_following(state, task).map(own).max().unwrap_or_default())
}

/// Returns whether the restart policy starts no task after this one.
pub(crate) fn is_last(follower: &Service, task: &Task) -> bool {
    let given_up = follower.restarts.get(&task.slot).and_then(|history| history.given_up.as_ref());
    // A slot has one history, but may have two hosts.
    let has_completed = task.status.state == TaskState::Complete
        && task.task_version == follower.task_version
        && follower.spec.task.restart.condition != RestartCondition::Any;
    has_completed || given_up.is_some_and(|given_up| given_up.task == task.id)
}

/// Splits a slot into the tasks that replace each other: those with the same owner.
pub(crate) fn by_owner<'a>(slot: &SlotTasks<'a>) -> Vec<Vec<&'a Task>> {
    let mut tasks = slot.tasks.to_vec();
    tasks.sort_by_key(|task| task.owner);
    tasks.chunk_by(|one, next| one.owner == next.owner).map(<[_]>::to_vec).collect()
}
