//! What people are told of a rollout.

use super::view::View;
use crate::state::State;
use proto::model::{BegunSlots, Rollout, RolloutState, Timestamp};

/// How far a rollout is, and what it waits for.
pub(super) fn in_progress(state: &State, view: &View<'_>) -> String {
    let (service, rollout) = (view.service, view.rollout);
    let what = if rollout.state == RolloutState::RollingBack { "rollback" } else { "update" };
    let mut text = format!("{what} in progress: {} of {} slots done", view.done(), view.total());
    if view.failures() > 0 {
        text += &format!(", {} failed", view.failures());
    }
    if let Some(step) = rollout.step {
        text += &format!("; the new tasks get {}% of the requests", step.weight);
    }
    let unplaced = view.known.under_way.unplaced.values().next();
    if let Some(task) = unplaced.and_then(|id| state.task(*id)) {
        text += &format!("; slot {} is waiting: {}", task.slot, task.status.message);
    } else if let Some(slot) = view.pulling(state) {
        text += &format!("; slot {slot} is waiting for its node to pull the image");
    } else if let (Some(_), Some(min)) = (view.stuck_since(state), service.spec.min_available) {
        text +=
            &format!("; the other slots are waiting because no task can be stopped (--min-available {min})");
    }
    with_cause(text, rollout)
}

/// A rollout that has reached every slot.
pub(super) fn finished(view: &View<'_>, now: Timestamp) -> Rollout {
    let rollout = view.rollout;
    let (state, what) = match rollout.state {
        RolloutState::RollingBack => (RolloutState::RolledBack, "rollback"),
        _ => (RolloutState::Completed, "update"),
    };
    let mut text = format!("{what} completed");
    if view.failures() > 0 {
        text += &format!(", {} of {} slots failed", view.failures(), view.total());
    }
    if rollout.awaits_responses {
        text += "; too few requests to check for 5xx responses: raise --update-monitor";
    }
    if view.excused > 0 {
        text += &format!("; {} more had no node before, and still have none", view.excused);
    }
    if view.left_out() > 0 {
        text += &format!("; {} more will be updated when their nodes are available again", view.left_out());
    }
    let (message, counts) = (with_cause(text, rollout), view.counts());
    let slots = BegunSlots::default();
    Rollout { state, ended_at: Some(now), message, slots, counts, step: None, ..rollout.clone() }
}

/// A rollout whose canaries are done. The slots stay known: they alone have the new spec.
pub(super) fn held(view: &View<'_>, now: Timestamp) -> Rollout {
    let (rollout, slots) = (view.rollout, view.begun());
    let mut text = format!("{} of {} slots have the new spec", slots.len(), view.total());
    if view.failures() > 0 {
        text += &format!(", {} failed", view.failures());
    }
    text += "; promote the update to continue, or roll back";
    let (state, counts) = (RolloutState::Held, view.counts());
    Rollout { state, ended_at: Some(now), message: text, slots, counts, ..rollout.clone() }
}

fn with_cause(text: String, rollout: &Rollout) -> String {
    match &rollout.cause {
        Some(cause) => format!("{text}; {cause}"),
        None => text,
    }
}
