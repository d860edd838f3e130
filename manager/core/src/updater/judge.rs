//! What is done when too many slots of a rollout have failed.

use super::{revisions, view::View};
use crate::queries::watched_image::failure_action;
use crate::state::{
    Change, State,
    derived::{health_grace::has_starting_writer, tasks::is_live},
};
use proto::model::{FailureAction, Rollout, RolloutReason, RolloutState, TaskReason, Timestamp};

/// The reason why an update pauses although its failure action is a rollback.
pub(super) const WRITER_KEPT: &str =
    "it was not rolled back, because a new task may be importing or recovering data";

/// The failure action, if it is due.
pub(super) fn judge(state: &State, view: &View<'_>, now: Timestamp) -> Option<Change> {
    let View { service, rollout, config, .. } = *view;
    let failures = view.failures();
    let has_failed = failures > 0 && failures as f32 / view.judged() as f32 > config.max_failure_ratio;
    let is_stuck = view.gives_up_at(state).is_some_and(|at| at <= now);
    let (cause, reason) = match (is_stuck, service.spec.min_available) {
        (true, Some(min)) => {
            (format!("too few running tasks: none became safe to stop in time (--min-available {min})"), None)
        }
        _ if has_failed => (cause(state, view), reason(state, view)),
        _ => return None,
    };
    let action = match failure_action(service, config) {
        FailureAction::Pause if leaves_route_unserved(state, view) => FailureAction::Rollback,
        action => action,
    };
    let goes_back = action == FailureAction::Rollback && rollout.state == RolloutState::Updating;
    let pause = |message| {
        let state = match rollout.state {
            RolloutState::RollingBack => RolloutState::RollbackPaused,
            _ => RolloutState::Paused,
        };
        let (slots, counts) = (view.begun(), view.counts());
        let rollout =
            Rollout { state, ended_at: Some(now), message, slots, counts, reason, ..rollout.clone() };
        Change::PutRollout { service: service.id, rollout: Box::new(rollout) }
    };
    let what = if rollout.state == RolloutState::RollingBack { "rollback" } else { "update" };
    match action {
        FailureAction::Continue if !is_stuck => None,
        FailureAction::Rollback if goes_back && has_starting_writer(state, service) => {
            Some(pause(format!("update paused due to {cause}; {WRITER_KEPT}")))
        }
        FailureAction::Rollback if goes_back => {
            let restored =
                revisions::roll_back(service, now, format!("update rolled back due to {cause}"), reason);
            Some(restored.map_or_else(
                || pause(format!("update paused due to {cause}; there is no previous spec to roll back to")),
                |service| Change::PutService(Box::new(service)),
            ))
        }
        FailureAction::Continue | FailureAction::Pause | FailureAction::Rollback => {
            Some(pause(format!("{what} paused due to {cause}")))
        }
    }
}

/// Returns whether the failed task never listened on its route's port, and the task that it replaced is already stopped.
fn leaves_route_unserved(state: &State, view: &View<'_>) -> bool {
    view.culprit.and_then(|id| state.task(id)).is_some_and(|task| {
        let mut slot = state.tasks_in(task.service, task.slot);
        task.status.reason == Some(TaskReason::NotListening)
            && !slot.any(|old| is_live(old) && old.task_version != task.task_version)
    })
}

fn cause(state: &State, view: &View<'_>) -> String {
    let Some(task) = view.culprit.and_then(|id| state.task(id)) else {
        return format!("{} failed slots", view.failures());
    };
    if let Some(health) = task.status.health.as_ref().filter(|_| task.status.is_unhealthy()) {
        return format!("failure or early termination of task {}: unhealthy: {}", task.id, health.message);
    }
    if !task.status.state.is_terminal() {
        let (deadline, told) = (view.config.progress_deadline, &task.status.message);
        return format!(
            "task {} of slot {}, which is not running after {deadline:?}: {told}",
            task.id, task.slot
        );
    }
    let head = format!("failure or early termination of task {}", task.id);
    match &task.status.error {
        Some(error) => format!("{head}: {error}"),
        None => head,
    }
}

fn reason(state: &State, view: &View<'_>) -> Option<RolloutReason> {
    match state.task(view.culprit?)?.status.reason? {
        TaskReason::PullingImage | TaskReason::PullFailed => Some(RolloutReason::PullFailed),
        TaskReason::WaitingForTask | TaskReason::ConnectFailed | TaskReason::NotListening => None,
    }
}
