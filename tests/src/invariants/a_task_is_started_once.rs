//! A task's container is started at most once, across daemon restarts and power failures. The exception is a recorded
//! restart in place, which needs a task that has exited, is no job, writes no volume and has a restart condition.
//!
//! Seen red: when an agent does not write down how far its tasks are.

use super::{Broken, Kept, containers::Containers, named};
use proto::model::{RestartCondition, Task};
use worker_core::volumes::writes;

/// Whether a node's record of a starting or running task is that of a restart in place.
pub(super) fn is_restart(task: &Task) -> bool {
    !task.status.state.is_terminal() && task.status.error.is_some()
}

/// Checks a container that is about to run.
pub(super) fn check(containers: &Containers, task: &Task) -> Kept {
    let may_restart = is_restart(task)
        && !containers.is_running(task.id)
        && !task.spec.mode.is_job()
        && !writes(task)
        && task.spec.task.restart.condition != RestartCondition::None;
    match containers.was_started(task.id) && !may_restart {
        true => Err(Broken::new("a_task_is_started_once", format!("{}, is started again", named(task)))),
        false => Ok(()),
    }
}
