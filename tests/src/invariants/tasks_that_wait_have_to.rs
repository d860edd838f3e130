//! A task that finds no node says why, and there is indeed none: nor would there be one if less important tasks made room.
//!
//! Seen red: when the scheduler never takes nodes on which tasks have failed.

use super::{Broken, Kept, named};
use manager_core::{queries::dependencies, state::State, testing::oracle};
use proto::model::{AffinityTo, DesiredState, Preemption, Priority, Service, Task, TaskState, TasksOf};

const PROMISE: &str = "tasks_that_wait_have_to";

/// Looks at every task that waits for a node.
pub(super) fn check(state: &State) -> Kept {
    let waits = |task: &&std::sync::Arc<Task>| {
        task.desired <= DesiredState::Running && task.status.state == TaskState::Pending
    };
    // Whether these wait with reason is looked at with the stacks.
    let for_others = dependencies::waiting(state);
    for task in state.tasks_unplaced().filter(waits).filter(|task| !for_others.contains_key(&task.service)) {
        let mut nodes = state.nodes().filter(|node| task.node.is_none_or(|own| own == node.id));
        let is_gone = |other: &Task| makes_room(state, other, task);
        if let Some(node) = nodes.find(|node| oracle::unfit(state, node, task, &is_gone).is_none()) {
            let what = format!(
                "{}, waits though node {} has room, or less important tasks have it: {}",
                named(task),
                node.id.short(6),
                task.status.message
            );
            return Err(Broken::new(PROMISE, what));
        }
        if task.status.message.is_empty() {
            return Err(Broken::new(PROMISE, format!("{}, does not say why it waits", named(task))));
        }
    }
    Ok(())
}

/// Whether a task is to make room for one that waits. Those that this one has to be near stay.
fn makes_room(state: &State, task: &Task, waiting: &Task) -> bool {
    let (Some(own), Some(other)) = (state.service(task.service), state.service(waiting.service)) else {
        return false;
    };
    let Priority { value, preemption } = other.spec.priority;
    let affinities = waiting.spec.task.rules.affinities.iter().filter(|it| it.weight.is_none());
    let mut needed = affinities.filter(|it| matches!(&it.to, AffinityTo::Tasks(of) if is_among(own, of)));
    preemption == Preemption::Lower && own.spec.priority.value < value && needed.next().is_none()
}

fn is_among(service: &Service, tasks: &TasksOf) -> bool {
    match tasks {
        TasksOf::Service(name) => service.spec.name == *name,
        TasksOf::Label(name, value) => service.spec.labels.get(name) == Some(value),
    }
}
