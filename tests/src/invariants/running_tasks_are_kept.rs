//! The leader stops a running task only if it was replaced, is unhealthy or is no longer wanted. A replacement counts once it has a node.

use super::{Broken, Kept, holds_node, named};
use manager_core::{
    queries::placement,
    state::{Change, State, Transaction, derived::volume_binding::kept_volumes, records::backups::Phase},
};
use proto::model::{DesiredState, Task, TaskState};

/// Checks a transaction against the state that it was decided from. Scaling down and preemption use other changes.
pub(super) fn check(before: &State, transaction: &Transaction, after: &State) -> Kept {
    for change in &transaction.changes {
        if let Change::SetDesired { task, desired: DesiredState::Shutdown } = change
            && let Some(task) = before.task(*task)
            && (task.desired, task.status.state) == (DesiredState::Running, TaskState::Running)
            && !task.status.is_unhealthy()
            && is_wanted(after, task)
            && !is_replaced(after, task)
            && !is_held(after, task)
        {
            let what = format!("{}, is stopped although nothing has replaced it", named(task));
            return Err(Broken::new("running_tasks_are_kept", what));
        }
    }
    Ok(())
}

fn is_wanted(state: &State, task: &Task) -> bool {
    let (Some(service), Some(node)) = (state.service(task.service), task.node.and_then(|id| state.node(id)))
    else {
        return false;
    };
    let has_owner =
        task.owner.is_none_or(|id| state.task(id).is_some_and(|it| it.is_runnable() && holds_node(it)));
    has_owner
        && task.task_version == service.task_version
        && service.job.as_ref().is_none_or(|run| run.end.is_none())
        && !node.is_vacating()
        && placement::may_keep(node, &task.spec.task)
}

/// Returns whether a snapshot, restore or move needs a task stopped.
fn is_held(state: &State, task: &Task) -> bool {
    let holding = state.backups().active().filter(|it| it.kind.stops_tasks() && it.phase >= Phase::Stopping);
    holding.flat_map(|it| it.names()).any(|name| kept_volumes(&task.spec.task).any(|it| it == name))
}

fn is_replaced(state: &State, task: &Task) -> bool {
    state.tasks_in(task.service, task.slot).any(|other| {
        let has_completed_job = task.spec.mode.is_job()
            && (other.task_version, other.status.state) == (task.task_version, TaskState::Complete);
        has_completed_job || other.is_runnable() && (holds_node(other) || other.moved.is_some())
    })
}
