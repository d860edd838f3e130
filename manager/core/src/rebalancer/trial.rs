//! Trying a move out: the scheduler places the replacement on a copy of the state in which the task is on its way out.

use super::{
    Move, PlannedMove,
    choice::{Candidate, Nodes, is_at_rest},
    measure::{NodeTasks, Spread},
    order,
    pace::Pace,
};
use crate::{
    decision::unchanged,
    moment::Moment,
    orchestrator::{replace, restart},
    queries::{
        budget::{Budget, as_seen},
        contacts::Liveness,
        slots::Slots,
    },
    scheduler,
    state::{Change, NewTask, State, Transaction},
};
use proto::model::{
    DesiredState, IdSource, Moved, NodeId, RolloutOrder, Service, ServiceId, TaskId, TaskState, Timestamp,
    restart_backoff::STABLE_RUN,
};

/// What moves are tried out on: those that were found before are under way.
pub(super) struct Trial<'a> {
    state: State,
    /// The same once they have come to their end: by that is judged what is better.
    ahead: State,
    moment: Moment,
    liveness: &'a Liveness,
}

impl<'a> Trial<'a> {
    pub fn new(state: &State, ahead: &State, moment: Moment, liveness: &'a Liveness) -> Self {
        Self { state: state.clone(), ahead: ahead.clone(), moment, liveness }
    }

    /// The move of a candidate, if the scheduler has a better place for it, and the disruption budget lets it go.
    pub fn of(
        &self,
        candidate: &Candidate,
        places: &[NodeTasks<'_>],
        pace: &Pace,
        ids: &mut dyn IdSource,
    ) -> Option<PlannedMove> {
        let (state, now) = (&self.state, self.moment.now);
        let service = state.service(candidate.service)?;
        let slots = Slots::of(state, service.id);
        let slot = slots.iter().find(|slot| slot.key == candidate.slot && is_at_rest(state, slot))?;
        let old = slot.live().next()?;
        let (mut changes, mut new) = replace(state, service, &slot, RolloutOrder::StartFirst, now, ids);
        let leaving = leaving(state, old.id, &new, now)?;
        let (to, placed) = place(&leaving, new.id, now, self.liveness)?;
        let to = places.iter().find(|place| place.node.id == to)?;
        let from = &places[candidate.from];
        let gain = Spread::of(&self.ahead, service, places).gain(from, to)?;
        let regret =
            |state: &State, place: &NodeTasks<'_>| scheduler::regret(state, service, slot.key, place.node);
        let is_worse = regret(&leaving, from).is_some_and(|was| regret(&leaving, to) > Some(was));
        let is_closed = pace.arrivals.as_ref().is_some_and(|it| !it.may_move_to(old, to.node.id));
        if is_worse || is_closed || has_failed_on(state, service, to.node.id) {
            return None;
        }
        // Beside the other one it may be one too many.
        let may_overlap = regret(state, to).is_some()
            && (pace.arrivals.is_none() || service.spec.update.order == RolloutOrder::StartFirst);
        let order = order::choose(state, service, &slots, may_overlap)?;
        let serving = Budget::of(state, service).grant(state, &slot, order)?;
        let stops_first = order == RolloutOrder::StopFirst;
        if stops_first {
            changes.push(Change::SetDesired { task: old.id, desired: DesiredState::Shutdown });
            new.desired = DesiredState::Ready;
        }
        let reason = gain.reason(service, from, to);
        let told = Move {
            service: service.spec.name.to_string(),
            slot: slot.key,
            from: from.node.id,
            to: to.node.id,
            reason: reason.clone(),
            stops_first,
            is_done: false,
        };
        let moved = Some(Box::new(Moved { from: from.node.id, at: now, reason }));
        let new_id = new.id;
        changes.push(Change::CreateTask(NewTask { moved, ..new }));
        changes.extend(placed);
        let expect = serving.into_iter().chain(unchanged(service)).chain([as_seen(old)]).collect();
        Some(PlannedMove { told, old: old.id, new: new_id, transaction: Transaction { expect, changes } })
    }

    /// Counts a move as under way; `false` if it can't be.
    pub fn begin(&mut self, found: &PlannedMove) -> bool {
        let stop = Change::SetDesired { task: found.old, desired: DesiredState::Shutdown };
        let ended = found.transaction.changes.iter().cloned().chain([stop]).collect();
        self.state.apply(&found.transaction).is_ok() && self.ahead.apply(&Transaction::of(ended)).is_ok()
    }

    /// The task of a service that would gain most by being moved next, if so many were begun and another one may be.
    pub fn another(
        &self,
        service: ServiceId,
        begun: usize,
        nodes: &Nodes<'_>,
        pace: &Pace,
    ) -> Option<Candidate> {
        let service = self.ahead.service(service).filter(|service| pace.at_once_of(service) > begun)?;
        let candidates = nodes.candidates(&self.ahead, service, pace, &mut None);
        candidates.into_iter().min_by_key(Candidate::rank)
    }
}

/// The state in which a task is on its way out, and its replacement waits for a node. It may not count on what the task before it
/// holds, nor is that one there to be spread against.
fn leaving(state: &State, old: TaskId, new: &NewTask, now: Timestamp) -> Option<State> {
    let mut scratch = state.clone();
    let leaving = Transaction::of(vec![
        Change::SetDesired { task: old, desired: DesiredState::Shutdown },
        Change::CreateTask(new.clone()),
        Change::SetPending { task: new.id, message: String::new(), at: now },
    ]);
    scratch.apply(&leaving).ok()?;
    Some(scratch)
}

/// Where the scheduler puts a task that waits, and the changes by which it does so.
fn place(state: &State, new: TaskId, now: Timestamp, liveness: &Liveness) -> Option<(NodeId, Vec<Change>)> {
    let decided = scheduler::decide(state, now, liveness).transactions;
    let (mut to, mut changes) = (None, Vec::new());
    for change in decided.into_iter().flat_map(|transaction| transaction.changes) {
        match &change {
            Change::AssignTask { task, node, .. } if *task == new => to = Some(*node),
            // Something else has been waiting for a place, and has found it: it comes first.
            Change::AssignTask { .. } => return None,
            Change::SetNodeLease { .. } => {}
            // What is said of tasks that go on waiting.
            _ => continue,
        }
        changes.push(change);
    }
    Some((to?, changes))
}

/// Whether a task like those of the service is known to have failed there as it started: then it would only come back. One that had run
/// for a while says nothing of the node, nor does one that ended when the node did.
fn has_failed_on(state: &State, service: &Service, node: NodeId) -> bool {
    state.tasks_of(service.id).any(|task| {
        task.node == Some(node)
            && task.task_version == service.task_version
            && matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
            && restart::ran_for(task).is_none_or(|time| time < STABLE_RUN)
    })
}
