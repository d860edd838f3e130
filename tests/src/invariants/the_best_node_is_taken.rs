//! Of the nodes that may have a task a leader takes the best one: one that breaks as little as possible of what the service would rather
//! have, and of these the emptiest, or with bin-packing the fullest.
//!
//! It is looked at where only that counts: not for tasks of services that have failed somewhere, as other nodes are tried then, nor while
//! room is kept for a task that waits for others to end.
//!
//! Seen red: with a score that does not count the tasks of other services.

use super::{Broken, Kept, named};
use manager_core::{
    Decision,
    queries::contacts::Liveness,
    state::{Change, State, derived::claims::has_data},
    testing::oracle,
};
use proto::model::{Node, SlotKey, Task, TaskState};

/// Whether a leader that decides this keeps room for somebody.
pub(super) fn keeps_room(state: &State, decision: &Decision) -> bool {
    let is_kept = |message: &str| message.starts_with("waiting for capacity");
    let mut changes = decision.transactions.iter().flat_map(|transaction| &transaction.changes);
    state.tasks_unplaced().any(|task| is_kept(&task.status.message))
        || changes.any(|it| matches!(it, Change::SetPending { message, .. } if is_kept(message)))
}

/// Looks at a task that a leader places on a node, and at the state just before that.
pub(super) fn check(state: &State, task: &Task, node: &Node, liveness: &Liveness) -> Kept {
    let has_failed = |it: &Task| matches!(it.status.state, TaskState::Failed | TaskState::Rejected);
    let is_free = matches!(task.slot, SlotKey::Replica(_)) && task.moved.is_none() && !has_data(&task.spec);
    if !is_free || task.preflight || state.tasks_of(task.service).any(|it| has_failed(it)) {
        return Ok(());
    }
    match oracle::best(state, task, |id| liveness.is_connected(id)) {
        Some(best) if best != node.id => {
            let (best, node) = (best.short(6), node.id.short(6));
            let what = format!("{}, is placed on node {node}, though {best} is better", named(task));
            Err(Broken::new("the_best_node_is_taken", what))
        }
        _ => Ok(()),
    }
}
