//! The spec that each slot of a service runs, its networks, and its spare replicas.

use crate::state::State;
use proto::model::{
    Network, PreviousSpec, RolloutReason, RolloutState, Service, ServiceSpec, SlotKey, Timestamp,
};
use std::sync::Arc;

/// Returns the spec and the task version for a slot's next task.
pub(crate) fn slot_spec(service: &Service, slot: SlotKey) -> (&Arc<ServiceSpec>, u64) {
    if let Some(run) = run_spec(service) {
        return (&run.spec, run.task_version);
    }
    let is_begun = service.rollout.as_ref().is_some_and(|rollout| rollout.slots.contains_key(&slot));
    match holds_back(service) {
        Some(previous) if !is_begun => (&previous.spec, previous.task_version),
        _ => (&service.spec, service.task_version),
    }
}

/// Returns the spec that the other slots keep until the canaries are promoted.
pub(crate) fn holds_back(service: &Service) -> Option<&PreviousSpec> {
    let rollout = service.rollout.as_ref()?;
    let goes_forward = match rollout.state {
        RolloutState::Updating | RolloutState::Paused | RolloutState::Held => !rollout.promoted,
        RolloutState::Completed
        | RolloutState::RollingBack
        | RolloutState::RollbackPaused
        | RolloutState::RolledBack => false,
    };
    // A manual return to the version that every slot had needs no canary.
    let is_new = |previous: &&PreviousSpec| previous.task_version != service.task_version;
    service.previous.as_ref().filter(|_| goes_forward && service.spec.update.canary > 0).filter(is_new)
}

/// Returns the spec whose tasks keep running beside the new ones until the last canary step has passed.
pub(crate) fn runs_beside(service: &Service) -> Option<&PreviousSpec> {
    let rollout = service.rollout.as_ref()?;
    let is_gradual = rollout.state.is_unsettled()
        && !service.spec.update.canary_steps.is_empty()
        && (!rollout.promoted || rollout.step.is_some());
    service.previous.as_ref().filter(|previous| is_gradual && previous.task_version != service.task_version)
}

/// Returns the percentage of routed requests for the new tasks of a gradual update. One that has failed gets none.
pub(crate) fn step_weight(service: &Service) -> Option<u8> {
    let rollout = runs_beside(service).and(service.rollout.as_ref())?;
    let has_failed =
        rollout.state == RolloutState::Paused && rollout.reason != Some(RolloutReason::PausedByUser);
    Some(rollout.step.filter(|_| !has_failed).map_or(0, |step| step.weight))
}

/// Returns the spec of a job's current run, if the job has since been updated for its next run.
pub(crate) fn run_spec(service: &Service) -> Option<&PreviousSpec> {
    let is_of_run = |previous: &&PreviousSpec| previous.task_version == service.task_version;
    service.previous.as_ref().filter(|_| is_under_way(service)).filter(is_of_run)
}

pub(crate) fn is_under_way(service: &Service) -> bool {
    service.job.as_ref().is_some_and(|run| run.end.is_none())
}

/// Returns how many slots the disruption budget allows to stop now; `None` without a budget.
pub(crate) fn spare(state: &State, service: &Service) -> Option<usize> {
    let min = service.spec.min_available?;
    let served = state.served(service.id);
    // A global service is asked for on as many nodes as have or had a task.
    let asked_for = service.replicas().map_or(served.filled, |replicas| replicas as usize);
    // Those of a service that shrinks go in any case, whether they serve or not.
    let surplus = served.filled.saturating_sub(asked_for);
    Some(served.serving.saturating_sub(surplus + min.of(asked_for)))
}

/// Returns whether tasks of a spec are in a network: it names the network, or has ports or routes through it.
pub fn uses_network(network: &Network, spec: &ServiceSpec) -> bool {
    let attaches = spec.task.attachments.iter().any(|it| it.network == network.id);
    attaches || (network.spec.ingress && spec.uses_ingress_network())
}

/// Returns a service as it is stored from the start of its removal.
pub(crate) fn being_removed(service: &Service, now: Timestamp) -> Service {
    Service { removing: true, rollout: None, updated_at: now, ..service.clone() }
}
