//! Whether a task is live, lost or running, and whether it occupies its node.

use crate::state::State;
use proto::model::{DesiredState, NodeState, Task, TaskState};

/// Whether the task is meant to be ready or to run, even if it has ended.
pub(crate) fn is_live(task: &Task) -> bool {
    task.desired <= DesiredState::Running
}

/// Whether the task may occupy its node: it was assigned, and its end is not confirmed.
pub(crate) fn holds_node(task: &Task) -> bool {
    task.status.state >= TaskState::Assigned && !task.status.state.is_terminal()
}

/// Whether the task was given a node that is gone or down now.
pub(crate) fn is_lost(state: &State, task: &Task) -> bool {
    // A node is not removed before its tasks have ended. Few are away, while one among thousands takes long to look up.
    let is_there = |node| !task.status.state.is_terminal() && !state.is_away(node);
    let node = || task.node.and_then(|node| state.node(node));
    task.status.state >= TaskState::Assigned
        && !task.node.is_some_and(is_there)
        && node().is_none_or(|node| node.status.state == NodeState::Down)
}

/// Whether the task was seen to run on a node that is still there.
pub(crate) fn runs(state: &State, task: &Task) -> bool {
    task.status.state == TaskState::Running && !is_lost(state, task)
}
