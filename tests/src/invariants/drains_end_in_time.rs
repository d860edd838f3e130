//! When the time is over that a drain was given, everything on the node is told to stop, whatever keeps it there until then:
//! a budget, an order, a replacement that finds no place. The leader sees to it that it is awake at that time.
//!
//! Seen red: without the wakes of services in `reconcile::incremental`, and without `enforcer::stop_overdue`.

use super::{Broken, Kept, holds_node, named};
use manager_core::state::State;
use proto::model::{Availability, DesiredState, NodeState, Timestamp};

/// Looks at the state as it will be after a leader's pass, and at when that leader looks again.
pub(super) fn check(state: &State, now: Timestamp, wake_at: Option<Timestamp>) -> Kept {
    let is_drained = |node: &proto::model::Node| {
        node.spec.availability == Availability::Drain && node.status.state == NodeState::Ready
    };
    for node in state.nodes().filter(|node| is_drained(node)) {
        let Some(until) = node.drain_until else { continue };
        let is_left = |task: &&std::sync::Arc<proto::model::Task>| {
            holds_node(task) && task.desired <= DesiredState::Running
        };
        let Some(task) = state.tasks_on(node.id).find(is_left) else { continue };
        if until <= now || wake_at.is_none_or(|at| at > until) {
            let what = format!(
                "{}, is on node {}, which had to be empty at {until:?}; it is {now:?}, and the leader sleeps until {wake_at:?}",
                named(task),
                node.id.short(6)
            );
            return Err(Broken::new("drains_end_in_time", what));
        }
    }
    Ok(())
}
