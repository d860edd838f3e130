//! Canaries: a few slots that get a new spec before a person promotes it to the others.
//!
//! Until then every other slot keeps the spec before: a task of it that is restarted, and one of a slot
//! that is added, is of that spec, so a new program does not come in by the back door.

use crate::cron;
use proto::model::{EdgeCanary, PreviousSpec, RolloutState, Service, ServiceSpec, SlotKey};
use std::sync::Arc;

/// How many slots may have the new spec; `None` if all may.
pub(super) fn limit(service: &Service) -> Option<usize> {
    holds_back(service).map(|_| service.spec.update.canary as usize)
}

/// The spec that a new task of the slot is of, and its task version.
pub(crate) fn wanted(service: &Service, slot: SlotKey) -> (&Arc<ServiceSpec>, u64) {
    if let Some(run) = cron::run_spec(service) {
        return (&run.spec, run.task_version);
    }
    let is_begun = service.rollout.as_ref().is_some_and(|rollout| rollout.slots.contains_key(&slot));
    match holds_back(service) {
        Some(previous) if !is_begun => (&previous.spec, previous.task_version),
        _ => (&service.spec, service.task_version),
    }
}

/// Returns the share of routed requests for a service's canaries, if its update sets one.
pub fn edge_canary(service: &Service) -> Option<EdgeCanary> {
    match holds_back(service) {
        Some(_) => Some(EdgeCanary {
            task_version: service.task_version,
            weight: service.spec.update.canary_weight?,
        }),
        None => withdrawn(service),
    }
}

/// Returns a weight of zero for weighted canaries that are being rolled back. Without it they would get a full share of the requests
/// until they are replaced.
fn withdrawn(service: &Service) -> Option<EdgeCanary> {
    let state = service.rollout.as_ref()?.state;
    let replaced = service.revisions.last()?;
    let (update, rollout) = (&replaced.spec.update, replaced.rollout.as_ref()?);
    let is_withdrawn = matches!(state, RolloutState::RollingBack | RolloutState::RollbackPaused)
        && update.canary_weight.is_some()
        && rollout.state.is_unsettled()
        && !rollout.promoted
        && replaced.task_version != service.task_version;
    is_withdrawn.then_some(EdgeCanary { task_version: replaced.task_version, weight: 0 })
}

/// The spec that the slots beside the canaries keep.
fn holds_back(service: &Service) -> Option<&PreviousSpec> {
    let rollout = service.rollout.as_ref()?;
    let goes_forward = match rollout.state {
        RolloutState::Updating | RolloutState::Paused | RolloutState::Held => !rollout.promoted,
        RolloutState::Completed
        | RolloutState::RollingBack
        | RolloutState::RollbackPaused
        | RolloutState::RolledBack => false,
    };
    // Going back by hand to what every slot had is no new program.
    let is_new = |previous: &&PreviousSpec| previous.task_version != service.task_version;
    service.previous.as_ref().filter(|_| goes_forward && service.spec.update.canary > 0).filter(is_new)
}
