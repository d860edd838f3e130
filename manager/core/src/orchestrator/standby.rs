//! The standby: the last task of a start-first service's previous version. It keeps running without traffic while a failure would
//! still restore that version, so that the rollback only shifts traffic. During canary steps, all tasks of that version stay.

use super::must_leave;
use crate::{
    queries::budget::serves,
    queries::watched_image::failure_action,
    state::{
        State,
        derived::{
            services::runs_beside,
            tasks::{is_live, runs},
        },
    },
};
use proto::model::{
    FailureAction, Name, RestartCondition, RolloutOrder, RolloutReason, RolloutState, Service, SlotKey, Task,
    TaskState, stack::stack_of,
};

/// Returns whether a task stays although a task of the current version has taken over its slot.
pub(super) fn is_standby(state: &State, service: &Service, task: &Task) -> bool {
    let Some(previous) = &service.previous else { return false };
    let is_good = |it: &Task| {
        it.task_version == previous.task_version && is_live(it) && serves(state, it) && !must_leave(state, it)
    };
    if runs_beside(service).is_some() {
        // It may be unready only for a moment.
        return task.task_version == previous.task_version && runs(state, task) && !must_leave(state, task);
    }
    let restart = &service.spec.task.restart;
    previous.task_version != service.task_version
        && service.spec.update.order == RolloutOrder::StartFirst
        && service.spec.uses_ingress_network()
        // A slot whose new task is not restarted would be left to the standby.
        && (restart.condition, restart.max_attempts) == (RestartCondition::Any, 0)
        && matches!(task.slot, SlotKey::Replica(_))
        && state.followers_of(&service.spec).is_empty()
        && is_good(task)
        && (update_may_roll_back(service) || release_may_roll_back(state, service))
        && !state.tasks_of(service.id).any(|other| other.slot > task.slot && is_good(other))
        && !lacks_capacity(state, service)
}

fn update_may_roll_back(service: &Service) -> bool {
    service.rollout.as_ref().is_some_and(|rollout| rollout.state == RolloutState::Updating)
        && failure_action(service, &service.spec.update) == FailureAction::Rollback
}

/// A release that waits for a user may do so for days, and keeps no standby.
fn release_may_roll_back(state: &State, service: &Service) -> bool {
    let awaits_user = |name: &Name| {
        let rollout = state.service_named(name).and_then(|it| it.rollout.as_ref());
        rollout.is_some_and(|it| {
            it.state == RolloutState::Held || it.reason == Some(RolloutReason::PausedByUser)
        })
    };
    state.stack_with(&service.spec).and_then(|stack| state.latest_release(stack.id)).is_some_and(|release| {
        release.is_running()
            && release.options.rollback_on_failure
            && !release.progress.services.keys().any(awaits_user)
    })
}

/// Returns whether a task of the service or its stack finds no node. The verdict may be waiting for the standby's capacity.
fn lacks_capacity(state: &State, service: &Service) -> bool {
    let stack = stack_of(&service.spec.labels);
    let mut rejected = state.tasks_unplaced().filter(|task| task.status.state == TaskState::Pending);
    rejected.any(|task| task.service == service.id || stack.is_some() && stack_of(&task.spec.labels) == stack)
}
