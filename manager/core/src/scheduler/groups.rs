//! Groups: the tasks that wait for a node, those that are alike together.

use crate::{networks::lacks_vip, queries::dependencies, state::State};
use proto::model::{DesiredState, Rollout, ServiceId, Task, TaskState};

/// Tasks that are alike: there is at least one.
pub(super) type Group<'t, 'a> = &'t [&'a Task];

/// What alike tasks have in common: their service and their task version.
pub(super) type Kind = (ServiceId, u64);

/// Of which kind a task is.
pub(super) fn kind(task: &Task) -> Kind {
    (task.service, task.task_version)
}

/// The tasks that wait for a node, those that are alike side by side.
pub(super) fn tasks(state: &State) -> Vec<&Task> {
    // Those of a service come side by side.
    let mut tasks: Vec<&Task> =
        state.tasks_unplaced().map(AsRef::as_ref).filter(|task| waits(task)).collect();
    for of_service in tasks.chunk_by_mut(|one, next| one.service == next.service) {
        let rollout = degraded_rollout(state, of_service[0]);
        of_service
            .sort_unstable_by_key(|task| (task.task_version, gives_way(rollout, task), task.slot, task.id));
    }
    tasks
}

/// Returns the rollout of a task's service, if it is in progress and had slots without a node at its start.
pub(super) fn degraded_rollout<'a>(state: &'a State, task: &Task) -> Option<&'a Rollout> {
    state.service(task.service)?.rollout.as_ref().filter(|it| it.unplaced.is_some() && it.state.in_progress())
}

/// Returns whether a task that was pending before such a rollout leaves a freed node to the slot that is being replaced.
pub(super) fn gives_way(rollout: Option<&Rollout>, task: &Task) -> bool {
    rollout.is_some_and(|it| !it.slots.contains_key(&task.slot))
}

fn waits(task: &Task) -> bool {
    task.status.state == TaskState::Pending && task.desired <= DesiredState::Running
}

/// Those of some tasks for which nodes are looked for.
pub(super) fn of<'t, 'a>(state: &State, tasks: &'t [&'a Task]) -> Vec<Group<'t, 'a>> {
    // The allocator says what the others wait for.
    let has_vips = |task: &Task| {
        state.service(task.service).is_none_or(|service| lacks_vip(state, service, &task.spec).is_none())
    };
    let waiting = dependencies::waiting(state);
    // Tasks of a service that is removed are about to go as well.
    let is_wanted = |id| state.service(id).is_none_or(|service| !service.removing);
    let may_go = |group: &Group<'_, '_>| {
        let service = group[0].service;
        let is_follower = group[0].owner.is_some();
        is_wanted(service) && (is_follower || !waiting.contains_key(&service)) && has_vips(group[0])
    };
    tasks.chunk_by(|one, next| kind(one) == kind(next)).filter(may_go).collect()
}
