//! What moving tasks would come to, and what it came to.

use super::{
    Move, PlannedMove,
    choice::Movable,
    measure::taken_over,
    next, order,
    pace::{Pace, has_settled},
    trial::Trial,
};
use crate::{
    moment::Moment,
    queries::{contacts::Liveness, slots::SlotTasks},
    state::{Change, State, Transaction},
};
use proto::model::{DesiredState, IdSource, Task, TaskState, TaskStatus, Timestamp};

/// The most moves that are told at once.
pub const MOVES_MAX: usize = 200;
/// How much may be looked at for a plan: each move is chosen from all services and nodes anew.
const WORK_MAX: usize = 50_000_000;

/// Moves in the order in which they would be made.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The moves.
    pub moves: Vec<Move>,
    /// Whether there are more.
    pub has_more: bool,
    /// Services that would still be spread better after them, and why their tasks stay; as many as moves at most.
    pub held: Vec<(String, String)>,
}

/// The moves that would be made if a person asked for them now, and nothing else happened.
pub fn plan(state: &State, now: Timestamp, liveness: &Liveness, ids: &mut dyn IdSource) -> Plan {
    let (mut scratch, mut plan) = (state.clone(), Plan::default());
    let work = state.tasks().count() + state.services().count() * state.nodes().count();
    let most = (WORK_MAX / work.max(1)).clamp(1, MOVES_MAX);
    let moment = Moment::new(now, liveness);
    let pace = Pace::unhurried(moment);
    loop {
        let ahead = taken_over(&scratch);
        let found = {
            let Movable { mut nodes, candidates, .. } = Movable::of(&ahead, liveness, &pace);
            let trial = Trial::new(&scratch, &ahead, moment, liveness);
            next(trial, &mut nodes, &candidates, 1, &pace, ids).pop()
        };
        let Some(after) = found.as_ref().and_then(|found| carried_out(&scratch, found, now)) else {
            let held = order::all_held(&ahead, liveness).into_iter().take(MOVES_MAX);
            plan.held = held.map(|(service, why)| (service.spec.name.to_string(), why.to_string())).collect();
            return plan;
        };
        if plan.moves.len() == most {
            return Plan { has_more: true, ..plan };
        }
        plan.moves.extend(found.map(|found| found.told));
        scratch = after;
    }
}

/// The state once a move has come to its end.
fn carried_out(state: &State, found: &PlannedMove, now: Timestamp) -> Option<State> {
    let report = |task, state| {
        let status = TaskStatus { state, ..TaskStatus::new(now) };
        Change::ReportStatus { task, status }
    };
    let end = Transaction::of(vec![
        Change::SetDesired { task: found.old, desired: DesiredState::Shutdown },
        report(found.old, TaskState::Shutdown),
        Change::SetDesired { task: found.new, desired: DesiredState::Running },
        report(found.new, TaskState::Running),
    ]);
    let mut after = state.clone();
    after.apply(&found.transaction).and_then(|_| after.apply(&end)).ok()?;
    Some(after)
}

/// The moves that were made since then, the oldest first, as far as the tasks are still there.
pub fn made_since(state: &State, since: Timestamp) -> Plan {
    let moved = state.tasks().filter_map(|task| Some((task, task.moved.as_ref()?)));
    let mut made: Vec<_> = moved.filter(|(_, moved)| moved.at >= since).collect();
    made.sort_by_key(|(task, moved)| (moved.at, task.id));
    let has_more = made.len() > MOVES_MAX;
    let told = made.iter().rev().take(MOVES_MAX).rev().filter_map(|(task, moved)| {
        Some(Move {
            service: task.spec.name.to_string(),
            slot: task.slot,
            from: moved.from,
            to: task.node?,
            reason: moved.reason.clone(),
            stops_first: false,
            is_done: has_taken_over(state, task),
        })
    });
    Plan { moves: told.collect(), has_more, held: Vec::new() }
}

/// Whether a task that was moved has run at its new place, and the one before it has ended.
fn has_taken_over(state: &State, task: &Task) -> bool {
    let tasks: Vec<&Task> = state.tasks_in(task.service, task.slot).map(AsRef::as_ref).collect();
    let slot = SlotTasks { key: task.slot, tasks: &tasks };
    let has_run = task.status.running_at.is_some() && !slot.was_moved_in_vain(task);
    has_run && has_settled(state, task.service, task.slot)
}
