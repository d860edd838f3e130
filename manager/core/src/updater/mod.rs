//! Updater: brings a new spec, or the previous one, to the tasks of a service, a few at a time.
//!
//! A *rollout* is an object in the service. It begins with the request that changes the spec
//! ([`begin_update`], [`begin_rollback`]) and holds how far each slot has come, so a new leader carries
//! on in the middle. A slot is *outdated* if it has a live task of another task version than the
//! service's, or was given up with such a task. For a service in a rollout, in this order:
//!
//! 1. **observe** (`slot`): each begun slot moves on by what is seen of its new task. New tasks that
//!    others made meanwhile (a restart, a node that was lost, more replicas) are taken into the rollout,
//!    as they too show whether the new spec works.
//! 2. **judge** (`judge`): if more than the tolerated share of slots has failed, the failure action is
//!    taken. The share is of all slots that the rollout is about. A rollback is never rolled back.
//! 3. **begin**: while fewer than `parallelism` slots are busy, the next outdated one is replaced; those
//!    that do not run first, as they have nothing to lose. A slot is busy until its new task runs and
//!    the delay has passed; it is watched beyond that while the next one goes on, as docker does.
//!    With stop-first, a running task is stopped only when its replacement can start (`preflight`).
//! 4. **finish**: when no slot is outdated and none is watched any more, but not before a service that is to have
//!    tasks has some. An update with canaries ends its first part so when they are done, and is held until a person
//!    promotes it (`canary`). One with `steps` goes through them first.
//!
//! A slot whose new task does not run within the progress deadline counts as failed, whatever it waits
//! for: an update that finds no node ends in its failure action as well, unless the slot had none before (`unplaced`).
//!
//! A service with a disruption budget (`queries::budget`) has no slot begun that would take it below: the rollout waits for what
//! failed by itself. If that takes longer than the progress deadline while nothing else is under way, the rollout ends in
//! its failure action, and pauses where that is to go on.
//!
//! An update of a routed service also fails if the new tasks respond with more 5xx than the old ones (`error_rates`). That is decided
//! outside the reconcile pass, because the response counts are not replicated.
//!
//! A node that takes no tasks keeps a global service's task as it is. When it takes some again, the rollout is begun anew for
//! it (`reopened`).
//!
//! The updater never restarts a task. One that fails during a rollout, or while it is paused, is
//! restarted by its policy with the present spec, and counts as a failure of its slot once.
//!
//! An automatic rollback writes the service's spec. That does not break the rule that only people
//! write specs: what is written is what a person had asked for before, because of the failure action
//! that the person chose; and it is a change of its own, never part of another.

mod begin;
pub(crate) mod canary;
mod control;
pub(crate) mod error_rates;
mod judge;
mod known;
mod latency;
mod message;
pub(crate) mod preflight;
mod revisions;
mod slot;
mod steps;
#[cfg(test)]
mod tests;
pub(crate) mod unplaced;
mod view;

pub use begin::{begin_side_update, begin_update, first_rollout, new_service, with_previous_spec};
pub use canary::edge_canary;
pub use control::{ControlError, cancel, pause, promote, resume};
pub use error_rates::{ErrorRates, Responses};
pub use latency::Latencies;
pub use revisions::{GoBack, RollbackError, begin_rollback};

use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    queries::{contacts::Liveness, slots::SlotTasks},
    scope::Scope,
    state::{Change, State},
};
use known::Unfinished;
use proto::model::{IdSource, Rollout, RolloutState, Service, ServiceId, ServiceMode, Task, Timestamp};
use std::collections::BTreeMap;
use view::View;

/// What is remembered of rollouts from one look to the next. It saves a look at slots that have not changed, and decides nothing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Known(BTreeMap<ServiceId, Unfinished>);

/// Moves every rollout on.
pub(crate) fn decide(
    state: &State,
    scope: &Scope,
    known: &mut Known,
    moment: Moment,
    liveness: &Liveness,
    ids: &mut dyn IdSource,
) -> Decision {
    let mut decision = Decision::default();
    for service in scope.services(state) {
        let before = known.0.remove(&service.id);
        if service.removing {
            continue;
        }
        decision.turn_to(service.id);
        if let Some(rollout) = service.rollout.as_ref().filter(|rollout| rollout.state.in_progress()) {
            if let Some(counted) = unplaced::counted(state, service, rollout) {
                put(service, counted, &mut decision);
                continue;
            }
            let mut view = View::observe(state, scope, service, rollout, before, moment);
            carry_on(&mut view, state, moment.now, liveness, ids, &mut decision);
            // Otherwise all is looked at again, until that time has come.
            if !view.is_ahead {
                known.0.insert(service.id, view.known);
            }
        } else if let Some(rollout) = reopened(state, scope, service, moment.now) {
            put(service, rollout, &mut decision);
        }
    }
    decision
}

/// A rollout for the slots of a global service that were left out of the last one, if their nodes take tasks again.
fn reopened(state: &State, scope: &Scope, service: &Service, now: Timestamp) -> Option<Rollout> {
    let is_over = |it: &Rollout| matches!(it.state, RolloutState::Completed | RolloutState::RolledBack);
    if service.spec.mode != ServiceMode::Global || !service.rollout.as_ref().is_none_or(is_over) {
        return None;
    }
    let slots = scope.slots(state, service.id);
    // One that was tried and failed was not left out: with start-first the task before it may still be there.
    let since = service.revision.since;
    let is_tried = |task: &Task| task.task_version == service.task_version && task.created_at >= since;
    let is_left_out = |slot: &SlotTasks<'_>| {
        slot::is_outdated(slot, service) && !slot.tasks.iter().any(|task| is_tried(task))
    };
    let mut left_out = slots.iter().filter(is_left_out);
    let begun = Rollout { promoted: true, ..begin::begun(RolloutState::Updating, None, now) };
    left_out.any(|slot| view::can_begin(state, service, &slot)).then_some(begun)
}

fn carry_on(
    view: &mut View<'_>,
    state: &State,
    now: Timestamp,
    liveness: &Liveness,
    ids: &mut dyn IdSource,
    decision: &mut Decision,
) {
    let (service, rollout) = (view.service, view.rollout);
    if let Some(change) = judge::judge(state, view, now) {
        decision.propose(unchanged(service), [change]);
        return;
    }
    for (&slot, &progress) in &view.seen {
        if rollout.slots.get(&slot) != progress {
            let change = Change::SetRolloutSlot { service: service.id, slot, progress };
            decision.propose(unchanged(service), [change]);
        }
    }
    view.begin_slots(state, liveness, ids, decision);
    if view.is_finished(state) {
        match (steps::next(state, view), error_rates::awaited_until(view)) {
            (Some(steps::Next::Shift(shifted)), _) => return put(service, shifted, decision),
            (Some(steps::Next::Wait(until)), _) | (None, Some(until)) => decision.wake(until),
            (None, None) => return put(service, message::finished(view, now), decision),
        }
    }
    if view.awaits_promotion() {
        return put(service, message::held(view, now), decision);
    }
    view.ask_to_be_woken(state, decision);
    let (message, counts) = (message::in_progress(state, view), view.counts());
    let stuck_since = view.stuck_since(state);
    if message != rollout.message || counts != rollout.counts || stuck_since != rollout.stuck_since {
        let (service_id, state) = (service.id, rollout.state);
        let change = Change::SetRolloutStatus {
            service: service_id,
            state,
            message,
            ended_at: None,
            counts,
            stuck_since,
        };
        decision.propose(unchanged(service), [change]);
    }
}

fn put(service: &Service, rollout: Rollout, decision: &mut Decision) {
    decision.propose(
        unchanged(service),
        [Change::PutRollout { service: service.id, rollout: Box::new(rollout) }],
    );
}
