//! Of the nodes that may have a task a leader takes the best one: one that breaks as little as possible of what the service would rather
//! have, and of these the emptiest, or with bin-packing the fullest.
//!
//! It is looked at where only that counts: not for tasks of services that have failed somewhere, as other nodes are tried then, nor while
//! room is kept for a task that waits for others to end.
//!
//! Seen red: with a score that does not count the tasks of other services.

use super::{Broken, Kept, named};
use manager_core::{
    Decision, ipam,
    networks::networks_of,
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

/// Whether a more important task is pending in a network that pending tasks can exhaust. The scheduler may have reserved capacity
/// for it, which no message shows once the addresses are gone.
fn may_end_a_reservation(state: &State, task: &Task) -> bool {
    let priority = |task: &Task| state.service(task.service).map(|service| service.spec.priority.value);
    // A task needs a second address on a node that is not in the network yet.
    let needed = 2 * state.tasks_unplaced().count();
    let important = state.tasks_unplaced().filter(|other| priority(other) > priority(task));
    let mut networks = important.flat_map(|other| networks_of(state, &other.spec).unwrap_or_default());
    networks.any(|network| state.held_in(network.id).count() + needed >= ipam::total(network) as usize)
}

/// Looks at a task that a leader places on a node, and at the state just before that.
pub(super) fn check(state: &State, task: &Task, node: &Node, liveness: &Liveness) -> Kept {
    let has_failed = |it: &Task| matches!(it.status.state, TaskState::Failed | TaskState::Rejected);
    let is_free = matches!(task.slot, SlotKey::Replica(_)) && task.moved.is_none() && !has_data(&task.spec);
    // The scheduler counts an owner's followers before they exist.
    let is_owner =
        state.services().any(|it| state.owner_of(&it.spec).is_some_and(|owner| owner.id == task.service));
    if !is_free
        || task.preflight
        || is_owner
        || task.owner.is_some()
        || state.tasks_of(task.service).any(|it| has_failed(it))
    {
        return Ok(());
    }
    // The scheduler omits the predecessors of all tasks that it places together, and the oracle only this one's.
    let overlaps = |old: &Task| {
        let mut slot = state.tasks_in(old.service, old.slot);
        old.slot != task.slot
            && old.is_runnable()
            && old.task_version != task.task_version
            && slot.any(|new| new.task_version == task.task_version)
    };
    if may_end_a_reservation(state, task) || state.tasks_of(task.service).any(|it| overlaps(it)) {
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
