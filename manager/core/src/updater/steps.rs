//! Canary steps: an update that shifts the routed requests to its new tasks gradually.
//!
//! ```text
//! all new tasks start, at 0% -> each step -> 100%, the promotion -> the old tasks stop
//! ```
//!
//! The old tasks run throughout, so the weights do not depend on the number of replicas, and a rollback only shifts traffic.
//! `error_rates` judges the responses meanwhile.

use super::view::View;
use crate::state::{
    State,
    derived::{
        services::runs_beside,
        tasks::{is_live, runs},
    },
};
use proto::model::{Rollout, Timestamp, rollout::CanaryStep};
use std::time::Duration;

/// The weight of the last step.
pub(super) const ALL: u8 = 100;

/// The time for which a new leader extends a step at most. It has no counts of responses yet.
const NEW_LEADER_SPAN: Duration = Duration::from_secs(60);

/// The next move of a gradual update.
pub(super) enum Next {
    /// The current step lasts until then.
    Wait(Timestamp),
    /// Another step starts.
    Shift(Rollout),
}

/// Decides for an update whose new tasks have all started. Returns `None` if no step is left, or no old task to compare with.
pub(super) fn next(state: &State, view: &View<'_>) -> Option<Next> {
    let View { service, rollout, config, moment, .. } = *view;
    let old = runs_beside(service)?.task_version;
    state.tasks_of(service.id).find(|task| task.task_version == old && is_live(task) && runs(state, task))?;
    if let Some(CanaryStep { since, .. }) = rollout.step {
        let length = config.step_length();
        let end = moment.due(since + length, length).max(moment.leader_since + length.min(NEW_LEADER_SPAN));
        if end > moment.now {
            return Some(Next::Wait(end));
        }
    }
    let mut weights = config.canary_steps.iter().copied().chain([ALL]);
    let weight = weights.find(|weight| rollout.step.is_none_or(|step| step.weight < *weight))?;
    Some(Next::Shift(Rollout { slots: view.begun(), ..at_step(rollout, weight, moment.now) }))
}

/// Returns a rollout at the start of a step.
pub(super) fn at_step(rollout: &Rollout, weight: u8, now: Timestamp) -> Rollout {
    Rollout { step: Some(CanaryStep { weight, since: now }), promoted: weight == ALL, ..rollout.clone() }
}
