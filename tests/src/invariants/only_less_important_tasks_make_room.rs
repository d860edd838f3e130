//! A task that is stopped to make room is less important than the one that gets it, which waits for that and has a place where
//! the other one was.
//!
//! Seen red: with equally important tasks that make room.

use super::{Broken, Kept, Step, named};
use manager_core::{
    queries::placement,
    state::{Change, State},
};
use proto::model::{Preemption, Task, TaskState};

/// Looks at the tasks that a transaction has stopped for others.
pub(super) fn check(step: &Step<'_>) -> Kept {
    for change in &step.transaction.changes {
        let Change::PreemptTask { task, preemptor } = change else { continue };
        let (Some(stopped), Some(waiting)) = (step.before.task(*task), step.before.task(preemptor.task))
        else {
            continue;
        };
        let is_so = stands_above(step.before, waiting, stopped)
            && waiting.status.state < TaskState::Assigned
            && stopped.node.and_then(|node| step.before.node(node)).is_some_and(|node| {
                placement::suits(node, &waiting.spec.task) && waiting.node.is_none_or(|own| own == node.id)
            });
        if !is_so {
            let what = format!("{}, had to make room for {}", named(stopped), named(waiting));
            return Err(Broken::new("only_less_important_tasks_make_room", what));
        }
    }
    Ok(())
}

fn stands_above(state: &State, waiting: &Task, stopped: &Task) -> bool {
    let priority = |task: &Task| state.service(task.service).map(|service| service.spec.priority);
    match (priority(waiting), priority(stopped)) {
        (Some(waiting), Some(stopped)) => {
            waiting.preemption == Preemption::Lower && waiting.value > stopped.value
        }
        _ => false,
    }
}
