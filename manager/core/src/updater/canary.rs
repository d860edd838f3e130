//! Canaries: a few slots that get a new spec before a person promotes it to the others.
//!
//! Until then every other slot keeps the spec before: a task of it that is restarted, and one of a slot
//! that is added, is of that spec, so a new program does not come in by the back door.

use crate::state::derived::services::{holds_back, step_weight};
use proto::model::{EdgeCanary, Rollout, RolloutState, Service};

/// How many slots may have the new spec; `None` if all may.
pub(super) fn limit(service: &Service) -> Option<usize> {
    holds_back(service).map(|_| service.spec.update.canary as usize)
}

/// Returns the share of routed requests for a service's canaries, if its update sets one.
pub fn edge_canary(service: &Service) -> Option<EdgeCanary> {
    match holds_back(service) {
        Some(_) => Some(EdgeCanary {
            task_version: service.task_version,
            weight: service.spec.update.canary_weight?,
        }),
        None => step_weight(service)
            .map(|weight| EdgeCanary { task_version: service.task_version, weight })
            .or_else(|| withdrawn(service)),
    }
}

/// Returns a weight of zero for a failed version or weighted canaries that are being rolled back. Without it they would get a full
/// share of the requests until they are replaced.
fn withdrawn(service: &Service) -> Option<EdgeCanary> {
    let Rollout { state, cause, .. } = service.rollout.as_ref()?;
    let replaced = service.revisions.last()?;
    let (update, rollout) = (&replaced.spec.update, replaced.rollout.as_ref()?);
    let is_canary = matches!(state, RolloutState::RollingBack | RolloutState::RollbackPaused)
        && rollout.state.is_unsettled()
        && (update.canary_weight.is_some() && !rollout.promoted || rollout.step.is_some());
    // Fewer than half of the slots could not carry the whole load. A standby counts as one.
    let good = rollout.counts.total.saturating_sub(rollout.counts.done).max(1);
    let has_failed = state.in_progress() && cause.is_some() && good >= rollout.counts.total.div_ceil(2);
    let is_withdrawn = (is_canary || has_failed) && replaced.task_version != service.task_version;
    is_withdrawn.then_some(EdgeCanary { task_version: replaced.task_version, weight: 0 })
}
