//! Which tasks of one node make room for another: none that could stay.
//!
//! All that may have to go are taken to be gone. Then one after the other is let stay if there is room for it beside the new
//! one: first those that their services' budgets keep up, then the more important ones, and among equals the small ones, so that
//! few large ones go rather than many small ones.

use crate::{
    scheduler::{
        filter::{self, Need},
        node_capacity::NodeCapacity,
        priority::Rank,
    },
    state::State,
};
use proto::model::Task;
use std::cmp::Reverse;

/// A task that may have to go.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub task: &'a Task,
    /// The rank of its service.
    pub priority: Rank,
    /// Whether it would be one more than its service's disruption budget lets go.
    pub is_kept_up: bool,
}

/// Those of the candidates that have to go, on a node that suits the task otherwise; `None` if there would be no room though all of
/// them did.
pub(super) fn choose<'a>(
    state: &State,
    mut room: NodeCapacity<'_>,
    need: &Need<'_>,
    mut candidates: Vec<Candidate<'a>>,
) -> Option<Vec<Candidate<'a>>> {
    let node = room.node;
    // Without those that it has to be near it could not be there either.
    candidates.retain(|candidate| !need.rules.keep(candidate.task.service));
    for Candidate { task, .. } in &candidates {
        room.let_go(state, task, need.service);
        need.rules.let_go(task.service, node);
    }
    let has_room = filter::check_room(&room, need).is_ok();
    if has_room {
        candidates.sort_by_cached_key(|candidate| {
            let Candidate { task, priority, is_kept_up } = *candidate;
            let reserved = task.spec.task.reservations;
            let size = (reserved.memory_bytes, reserved.nano_cpus);
            (Reverse((is_kept_up, priority)), size, task.created_at, task.id)
        });
        candidates.retain(|Candidate { task, .. }| {
            room.hold(state, task, need.service);
            need.rules.hold(task.service, node);
            let has_to_go = filter::check_room(&room, need).is_err();
            if has_to_go {
                room.let_go(state, task, need.service);
                need.rules.let_go(task.service, node);
            }
            has_to_go
        });
    }
    // The rules are for all nodes, and nobody has been stopped yet.
    candidates.iter().for_each(|candidate| need.rules.hold(candidate.task.service, node));
    has_room.then_some(candidates)
}
