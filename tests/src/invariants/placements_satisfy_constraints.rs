//! Where a leader places a task, the node is there, takes tasks and has room, and is as the service wants it: its constraints and rules
//! about other tasks hold, it has no taint that the service does not tolerate, and its platform is one that the image is for.
//!
//! That is so of the state the leader decides from. What people change of the node meanwhile is seen by the next pass, which
//! moves the task. Whether there is room is looked at again when it is committed (`reservations_fit` and others).
//!
//! Seen red: without `platform`, and without `unmet`, in `filter::check_node`.

use super::{Broken, Kept, named};
use manager_core::{queries::contacts::Liveness, state::State, testing::oracle};
use proto::model::{Node, Task};

/// Looks at a task that a leader places on a node, and at the state just before that.
pub(super) fn check(state: &State, task: &Task, node: &Node, liveness: &Liveness) -> Kept {
    let is_there = liveness.is_connected(node.id);
    // A preflight task has no placement rules, and never runs.
    if task.preflight && is_there {
        return Ok(());
    }
    let why = if is_there { oracle::unfit(state, node, task, &|_| false) } else { Some("is not there") };
    match why {
        Some(why) => {
            let what = format!("{}, is placed on node {}, which {why}", named(task), node.id.short(6));
            Err(Broken::new("placements_satisfy_constraints", what))
        }
        None => Ok(()),
    }
}
