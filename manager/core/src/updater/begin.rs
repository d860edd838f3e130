//! Beginning a rollout: what a request, or a failed update, makes of a service.

use super::{control, revisions};
use crate::cron;
use proto::model::{
    BegunSlots, PreviousSpec, RestartHistory, RevisionMark, Rollout, RolloutCounts, RolloutState, Service,
    ServiceId, ServiceSpec, SlotKey, Timestamp,
};
use std::{collections::BTreeMap, sync::Arc};

/// A service as it is created. The state gives it its versions.
pub fn new_service(id: ServiceId, spec: ServiceSpec, now: Timestamp) -> Service {
    Service {
        id,
        version: 0,
        spec_version: 0,
        created_at: now,
        updated_at: now,
        spec: Arc::new(spec),
        task_version: 1,
        previous: None,
        rollout: None,
        restarts: BTreeMap::new(),
        removing: false,
        vips: BTreeMap::new(),
        chosen_ports: BTreeMap::new(),
        revision: RevisionMark { number: 1, since: now, restores: None },
        revisions: Vec::new(),
        job: None,
        cron: None,
        autoscaling: None,
        registry_login: None,
        image_watch: None,
    }
}

/// A service with the spec that a user now asks for.
///
/// If its tasks have to be different, a rollout begins, in place of one that may be in progress. If
/// only replicas or labels differ, a rollout goes on, or stays paused, as it is; any other update
/// resumes a paused one, as docker has it, even one that changes nothing.
///
/// `previous` becomes the spec replaced, unless that one was never rolled out completely: going back
/// is always to a spec that every task had. A change of the replica count alone is nothing to go back
/// from, nor is it that a schedule is suspended or resumed.
pub fn begin_update(service: &Service, spec: ServiceSpec, now: Timestamp) -> Service {
    let before = &service.spec;
    // A new spelling alone is no revision, and keeps the target of a rollback.
    let as_large = ServiceSpec { client_data: before.client_data.clone(), ..as_large(&spec, before) };
    let scaled_only = as_large == **before;
    let beside_tasks = ServiceSpec { labels: before.labels.clone(), ..as_large } == **before;
    let changed = ServiceSpec { client_data: before.client_data.clone(), ..spec.clone() } != **before;
    if !spec.needs_new_tasks(before) {
        let previous = if scaled_only { service.previous.clone() } else { Some(previous_of(service)) };
        let rollout = go_on(service.rollout.as_ref(), changed && beside_tasks, now);
        let (revision, revisions) = match scaled_only {
            true => (service.revision, service.revisions.clone()),
            false => revisions::next(service, None, None, now),
        };
        let is_resumed = rollout.as_ref().map(|it| it.state) != service.rollout.as_ref().map(|it| it.state);
        let restarts = if is_resumed { tried_again(service) } else { service.restarts.clone() };
        let spec = Arc::new(spec);
        let updated_at = now;
        return Service {
            spec,
            previous,
            rollout,
            updated_at,
            revision,
            revisions,
            restarts,
            ..service.clone()
        };
    }
    let returns_to = service.previous.as_ref().filter(|previous| !spec.needs_new_tasks(&previous.spec));
    let (task_version, previous) = match returns_to {
        // Done by hand, but still a way back: tasks that kept the version need no replacement. What did not reach every
        // task is nothing to go back to.
        Some(previous) => (previous.task_version, previous_of(service)),
        None => (next_task_version(service), previous_of(service)),
    };
    let (revision, revisions) = revisions::next(service, None, None, now);
    Service {
        spec: Arc::new(spec),
        revision,
        revisions,
        task_version,
        previous: Some(previous),
        rollout: Some(begun(RolloutState::Updating, None, now)),
        restarts: given_up_only(&service.restarts),
        updated_at: now,
        ..service.clone()
    }
}

/// A spec with what people change from day to day as it is at present: how many tasks there are, and whether a schedule is suspended.
pub(super) fn as_large(spec: &ServiceSpec, present: &ServiceSpec) -> ServiceSpec {
    let mut spec = ServiceSpec { mode: present.mode, autoscale: present.autoscale.clone(), ..spec.clone() };
    cron::keep_suspended(&mut spec, present);
    spec
}

/// A service with another spec that nobody asked for of this very service, such as a new content of a secret that it uses:
/// a rollout that is paused stays so.
pub fn begin_side_update(service: &Service, spec: ServiceSpec, now: Timestamp) -> Service {
    let updated = begin_update(service, spec, now);
    let is_paused = |it: &&Rollout| matches!(it.state, RolloutState::Paused | RolloutState::RollbackPaused);
    match (service.rollout.as_ref().filter(is_paused), &updated.rollout) {
        (Some(paused), Some(begun)) => {
            let (message, ended_at) = (paused.message.clone(), paused.ended_at);
            let rollout = Rollout { state: RolloutState::Paused, message, ended_at, ..begun.clone() };
            Service { rollout: Some(rollout), ..updated }
        }
        _ => updated,
    }
}

/// Replaces the spec that a rollback restores, if there is one. Its task version changes if it needs different tasks.
pub fn with_previous_spec(service: Service, spec: ServiceSpec) -> Service {
    let Some(previous) = &service.previous else { return service };
    let task_version = if !spec.needs_new_tasks(&previous.spec) {
        previous.task_version
    } else if !spec.needs_new_tasks(&service.spec) {
        service.task_version
    } else {
        next_task_version(&service)
    };
    let previous = PreviousSpec { spec: Arc::new(spec), task_version, ..previous.clone() };
    Service { previous: Some(previous), ..service }
}

pub(super) fn present_of(service: &Service) -> PreviousSpec {
    let (spec, registry_login) = (service.spec.clone(), service.registry_login.clone());
    PreviousSpec { spec, task_version: service.task_version, registry_login }
}

/// The spec to go back to from an update.
fn previous_of(service: &Service) -> PreviousSpec {
    let is_unsettled = |rollout: &Rollout| rollout.state.is_unsettled();
    match &service.previous {
        Some(settled) if service.rollout.as_ref().is_some_and(is_unsettled) => settled.clone(),
        _ => present_of(service),
    }
}

/// A version that no task of the service can have. The state's version grows with each change of the
/// service, so the service's own is beyond every task version given before.
fn next_task_version(service: &Service) -> u64 {
    let previous = service.previous.iter().map(|previous| previous.task_version);
    let known = service.revisions.iter().map(|revision| revision.task_version).chain(previous).max();
    service.version.max(service.task_version).max(known.unwrap_or(0)) + 1
}

/// What becomes of a rollout when the spec changes without a need for new tasks.
fn go_on(rollout: Option<&Rollout>, leaves_paused: bool, now: Timestamp) -> Option<Rollout> {
    let rollout = rollout?;
    match rollout.state {
        RolloutState::Updating | RolloutState::RollingBack | RolloutState::Held => Some(rollout.clone()),
        RolloutState::Paused | RolloutState::RollbackPaused if leaves_paused => Some(rollout.clone()),
        RolloutState::Paused | RolloutState::RollbackPaused => Some(control::resumed(rollout, now)),
        RolloutState::Completed | RolloutState::RolledBack => None,
    }
}

/// Returns the rollout of a new service that replaces another one.
pub fn first_rollout(now: Timestamp) -> Rollout {
    begun(RolloutState::Updating, None, now)
}

pub(super) fn begun(state: RolloutState, cause: Option<String>, now: Timestamp) -> Rollout {
    let message = match state {
        RolloutState::RollingBack => "rollback in progress",
        _ => "update in progress",
    };
    Rollout {
        state,
        started_at: now,
        ended_at: None,
        message: message.to_owned(),
        cause,
        slots: BegunSlots::default(),
        counts: RolloutCounts::default(),
        promoted: false,
        stuck_since: None,
        reason: None,
        awaits_responses: false,
        rolls_back: false,
        step: None,
        unplaced: None,
    }
}

/// The histories without slots that were given up with a task of the present spec: a rollout that is resumed tries them
/// again.
pub(super) fn tried_again(service: &Service) -> BTreeMap<SlotKey, RestartHistory> {
    let is_kept = |history: &RestartHistory| {
        history.given_up.as_ref().is_none_or(|given_up| given_up.task_version != service.task_version)
    };
    let kept = service.restarts.iter().filter(|(_, history)| is_kept(history));
    kept.map(|(&slot, history)| (slot, history.clone())).collect()
}

/// Begins every history anew, but leaves the slots given up to the rollout.
fn given_up_only(restarts: &BTreeMap<SlotKey, RestartHistory>) -> BTreeMap<SlotKey, RestartHistory> {
    let keep = |(&slot, history): (&SlotKey, &RestartHistory)| {
        let given_up = Some(history.given_up.clone()?);
        Some((slot, RestartHistory { given_up, ..RestartHistory::default() }))
    };
    restarts.iter().filter_map(keep).collect()
}
