//! A follower's container starts only on the node of its owner's task, and at rest every running task has its followers and no
//! follower runs without its owner.
//!
//! An owner can exit between the order to start a follower and the start. The executor then finds no namespace to join.

use super::{Broken, Kept, containers::Containers, named};
use manager_core::state::State;
use proto::model::{NodeId, Task, TaskState};

const PROMISE: &str = "followers_stay_with_their_owners";

/// Checks a container that is about to start.
pub(super) fn check_start(containers: &Containers, task: &Task, node: NodeId) -> Kept {
    let is_beside = |owner| containers.running().any(|it| it.task.id == owner && it.node == node);
    match task.spec.task.follows.is_none() || task.owner.is_some_and(is_beside) {
        true => Ok(()),
        false => Err(Broken::new(PROMISE, format!("{}, starts without its owner", named(task)))),
    }
}

/// Checks a cluster at rest.
pub(super) fn check(state: &State) -> Kept {
    let runs = |task: &Task| task.is_runnable() && task.status.state == TaskState::Running;
    for follower in state.services().filter(|it| it.spec.task.follows.is_some() && !it.removing) {
        let owners = state.owner_of(&follower.spec).into_iter().flat_map(|owner| state.tasks_of(owner.id));
        let wanted = Vec::from_iter(owners.filter(|it| runs(it)).map(|it| (it.node, Some(it.id))));
        let found =
            Vec::from_iter(state.tasks_of(follower.id).filter(|it| runs(it)).map(|it| (it.node, it.owner)));
        if found != wanted {
            return Err(Broken::new(
                PROMISE,
                format!("{} runs beside {found:?}, not {wanted:?}", follower.spec.name),
            ));
        }
    }
    Ok(())
}
