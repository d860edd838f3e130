//! Neither a task and its replacement, nor the tasks of two owners, write to the same copy of a volume at once, unless it is shared.

use super::{Broken, Kept, containers::Containers, named};
use proto::model::{Mount, NodeId, Task, stack::stack_of};

/// Checks a container that is about to run on a node.
pub(super) fn check(containers: &Containers, task: &Task, node: NodeId) -> Kept {
    for other in containers.running().filter(|it| it.node == node).map(|it| &it.task) {
        let is_sibling =
            stack_of(&task.spec.labels).is_some_and(|stack| stack_of(&other.spec.labels) == Some(stack));
        let are_rivals =
            if other.spec.name == task.spec.name { other.slot == task.slot } else { !is_sibling };
        if are_rivals
            && let Some(volume) = written(task).find(|&volume| written(other).any(|it| it == volume))
        {
            let what = format!("{}, starts while {}, writes to volume {volume}", named(task), named(other));
            return Err(Broken::new("volumes_have_one_writer", what));
        }
    }
    Ok(())
}

fn written(task: &Task) -> impl Iterator<Item = &str> {
    task.spec.task.container.mounts.iter().filter_map(Mount::exclusive_volume)
}
