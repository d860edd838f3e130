//! Selects the ended tasks whose writable layers may be removed. Their records and logs stay.

use crate::own_task::is_own;
use proto::model::{Task, TaskId, stack::KEEP_FILES_LABEL};

/// Returns the ended tasks of services, except those whose layer the next task of their slot may inherit.
pub fn removable(tasks: &[Task]) -> Vec<TaskId> {
    let has_successor = |task: &Task| {
        let in_slot = tasks.iter().filter(|it| (it.service, it.slot) == (task.service, task.slot));
        in_slot.filter(|it| it.status.running_at.is_some()).any(|it| it.created_at > task.created_at)
    };
    let ended = tasks.iter().filter(|task| !is_own(task) && task.status.state.is_terminal());
    let unneeded =
        ended.filter(|task| !task.spec.labels.contains_key(KEEP_FILES_LABEL) || has_successor(task));
    unneeded.map(|task| task.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::tests::task;
    use proto::model::{DesiredState, ServiceId, SlotKey, TaskState, Timestamp};
    use std::sync::Arc;

    /// Returns the indices of the removable tasks of one slot, given their states from the oldest.
    fn removed(keeps_files: bool, states: &[TaskState]) -> Vec<usize> {
        let of_state = |(&state, number): (&TaskState, u8)| {
            let mut task = task(number, DesiredState::Running);
            (task.service, task.slot) = (ServiceId::from_bits(9), SlotKey::Replica(1.try_into().unwrap()));
            (task.created_at, task.status.state) = (Timestamp(number.into()), state);
            task.status.running_at = (state >= TaskState::Running).then_some(task.created_at);
            Arc::make_mut(&mut task.spec)
                .labels
                .extend(keeps_files.then(|| (KEEP_FILES_LABEL.into(), String::new())));
            task
        };
        let tasks = Vec::from_iter(states.iter().zip(1..).map(of_state));
        removable(&tasks).into_iter().map(|id| tasks.iter().position(|it| it.id == id).unwrap()).collect()
    }

    #[test]
    fn a_layer_stays_while_its_task_runs_or_a_restart_may_inherit_it() {
        use TaskState::{Failed, Ready, Running};
        assert_eq!(removed(false, &[Failed, Failed, Running]), [0, 1]);
        assert_eq!(removed(true, &[Failed, Failed, Running]), [0, 1]);
        assert_eq!(removed(true, &[Failed, Failed, Ready]), [0]);
    }
}
