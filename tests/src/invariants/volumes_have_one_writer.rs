//! A task and its replacement never write to the same copy of a volume at once, unless the volume is shared.

use super::{Broken, Kept, containers::Containers, named};
use proto::model::{Mount, NodeId, Task};

/// Checks a container that is about to run on a node.
pub(super) fn check(containers: &Containers, task: &Task, node: NodeId) -> Kept {
    for other in containers.running().filter(|it| it.node == node).map(|it| &it.task) {
        if (&other.spec.name, other.slot) == (&task.spec.name, task.slot)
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
