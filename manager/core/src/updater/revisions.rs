//! Revisions: keeping the specs that a service had, and going back to one.

use super::begin::{as_large, begun, present_of};
use crate::queries::watched_image::gone_back;
use proto::model::{PortMode, PublishedPort};
use proto::{
    convert::registry_of,
    model::{
        BegunSlots, PreviousSpec, REVISIONS_MAX, RegistryLogin, Revision, RevisionMark, Rollout,
        RolloutReason, RolloutState, Service, ServiceSpec, Timestamp,
    },
};
use std::{collections::BTreeMap, sync::Arc};

/// What a service is to go back to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GoBack {
    /// The revision; `None` is the spec before.
    pub to: Option<u64>,
    /// Whether the replica count comes back too. Going back to an older program is no wish for its older
    /// size, unless one says so.
    pub with_replicas: bool,
}

/// Why a service cannot be rolled back.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RollbackError {
    /// It was never updated, or the last update was rolled back already.
    #[error("service `{0}` has no previous spec to roll back to: see `shoal service history`")]
    NoPrevious(String),
    /// It has that spec.
    #[error("service `{service}` is already at revision {revision}")]
    IsPresent {
        /// The service.
        service: String,
        /// The revision.
        revision: u64,
    },
    /// It never had it, or that is too long ago.
    #[error("service `{service}` has no revision {revision}: {known}")]
    NoRevision {
        /// The service.
        service: String,
        /// The revision asked for.
        revision: u64,
        /// Those it has.
        known: String,
    },
    /// Its tasks would keep the project files of the current revision.
    #[error(
        "service `{0}` needs new tasks to get the project files of that revision: use `shoal stack rollback`"
    )]
    ProjectFiles(String),
}

/// A service that goes back because a user asks for it: to a revision, or to its previous spec. The specs
/// change places, so that going back twice leads forward again.
pub fn begin_rollback(service: &Service, back: GoBack, now: Timestamp) -> Result<Service, RollbackError> {
    let target = target(service, back.to)?;
    let restored = restored(service, &target, back.with_replicas, None, now);
    Ok(Service { previous: Some(present_of(service)), ..restored })
}

/// A service that goes back to its previous spec because its update failed or was cancelled; `None` if
/// there is none. The spec that failed is nothing to go back to, so no previous one is left.
pub(super) fn roll_back(
    service: &Service,
    now: Timestamp,
    message: String,
    reason: Option<RolloutReason>,
) -> Option<Service> {
    let target = target(service, None).ok()?;
    Some(Service {
        previous: None,
        ..restored(service, &target, false, Some(Cause { message, reason }), now)
    })
}

/// Why an update is rolled back.
pub(super) struct Cause {
    message: String,
    reason: Option<RolloutReason>,
}

/// The mark of a spec that takes the place of the present one, and the revisions before it.
pub(super) fn next(
    service: &Service,
    restores: Option<u64>,
    cause: Option<&Cause>,
    now: Timestamp,
) -> (RevisionMark, Vec<Revision>) {
    let summary = |rollout: &Rollout| {
        let rollout = Rollout { slots: BegunSlots::default(), ..rollout.clone() };
        let state = match rollout.state {
            RolloutState::Updating | RolloutState::Held => RolloutState::Paused,
            RolloutState::RollingBack => RolloutState::RollbackPaused,
            RolloutState::Paused
            | RolloutState::RollbackPaused
            | RolloutState::Completed
            | RolloutState::RolledBack => return rollout,
        };
        // It will get no further.
        let message = cause.map_or("replaced before it was complete", |cause| &cause.message).to_owned();
        let reason = cause.and_then(|cause| cause.reason);
        Rollout { state, message, reason, ended_at: Some(now), ..rollout }
    };
    let present = Revision {
        mark: service.revision,
        spec: service.spec.clone(),
        task_version: service.task_version,
        rollout: service.rollout.as_ref().map(summary),
    };
    let first = (service.revisions.len() + 1).saturating_sub(REVISIONS_MAX);
    let kept = service.revisions.iter().skip(first).cloned().chain([present]).collect();
    (RevisionMark { number: service.revision.number + 1, since: now, restores }, kept)
}

/// A spec to go back to.
struct Target {
    spec: Arc<ServiceSpec>,
    task_version: u64,
    /// Its number, if it is still known.
    revision: Option<u64>,
}

fn target(service: &Service, revision: Option<u64>) -> Result<Target, RollbackError> {
    let name = || service.spec.name.to_string();
    let Some(revision) = revision else {
        let previous = service.previous.as_ref().ok_or_else(|| RollbackError::NoPrevious(name()))?;
        return Ok(of_previous(service, previous));
    };
    if revision == service.revision.number {
        return Err(RollbackError::IsPresent { service: name(), revision });
    }
    let found = service.revisions.iter().find(|known| known.mark.number == revision);
    let found = found.ok_or_else(|| RollbackError::NoRevision {
        service: name(),
        revision,
        known: known(&service.revisions),
    })?;
    Ok(Target { spec: found.spec.clone(), task_version: found.task_version, revision: Some(revision) })
}

fn of_previous(service: &Service, previous: &PreviousSpec) -> Target {
    let is_it =
        |known: &&Revision| known.task_version == previous.task_version && known.spec == previous.spec;
    let revision = service.revisions.iter().rev().find(is_it).map(|known| known.mark.number);
    Target { spec: previous.spec.clone(), task_version: previous.task_version, revision }
}

fn known(revisions: &[Revision]) -> String {
    let numbers: Vec<_> = revisions.iter().map(|known| known.mark.number.to_string()).collect();
    match numbers.is_empty() {
        true => "there are no earlier revisions".to_owned(),
        false => format!("earlier revisions are {}", numbers.join(", ")),
    }
}

/// The login for the image of a spec that comes back: the newest one that is for its registry.
fn login(service: &Service, spec: &ServiceSpec) -> Option<RegistryLogin> {
    let registry = registry_of(&spec.task.container.image);
    let of_previous = service.previous.as_ref().and_then(|previous| previous.registry_login.as_ref());
    let known = [service.registry_login.as_ref(), of_previous].into_iter().flatten();
    known.clone().find(|login| login.registry == registry).or(service.registry_login.as_ref()).cloned()
}

fn restored(
    service: &Service,
    target: &Target,
    with_replicas: bool,
    cause: Option<Cause>,
    now: Timestamp,
) -> Service {
    let mut spec = as_large(&target.spec, &service.spec);
    // Without a route there are no requests to scale by, and nodes reject a spec that asks for it.
    let loses_requests = !spec.is_routed() && spec.autoscale.as_ref().is_some_and(|by| by.follows_requests());
    if with_replicas || loses_requests {
        (spec.mode, spec.autoscale) = (target.spec.mode, target.spec.autoscale.clone());
    }
    // A rollback reopens no port that has become private.
    let has_route = spec.is_routed();
    for port in
        spec.ports.iter_mut().filter(|it| it.mode == PortMode::Ingress && it.is_private_by_default(has_route))
    {
        port.is_filtered |= service.spec.ports.contains(&PublishedPort { is_filtered: true, ..*port });
    }
    // The same one is held once.
    let spec = if spec == *target.spec { target.spec.clone() } else { Arc::new(spec) };
    let (revision, revisions) = next(service, target.revision, cause.as_ref(), now);
    let reason = cause.as_ref().and_then(|cause| cause.reason);
    Service {
        registry_login: login(service, &spec),
        image_watch: gone_back(service, &spec, reason),
        spec,
        task_version: target.task_version,
        rollout: Some(begun(RolloutState::RollingBack, cause.map(|cause| cause.message), now)),
        // Slots that were given up are tried again.
        restarts: BTreeMap::new(),
        updated_at: now,
        revision,
        revisions,
        ..service.clone()
    }
}
