//! Checks that followers and their owners form valid pairs.

use crate::state::State;
use proto::{
    model::{
        Name, Problems, Service, ServiceMode, ServiceSpec, StackSpec, field_path::FOLLOWS, stack::stack_of,
    },
    wire::ErrorObject,
};

/// Why a service cannot be, or stop being, a follower.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FollowerError {
    /// The owner does not exist.
    #[error("cannot join the namespaces of service `{0}`: it does not exist in the same stack")]
    NoOwner(Name),
    /// The owner is a job.
    #[error("cannot join the namespaces of `{0}`: it is a job, whose tasks end")]
    Job(Name),
    /// The follower is a job, as with `service run`.
    #[error("a job cannot join the namespaces of service `{0}`: use `shoal exec` in a running task instead")]
    FromJob(Name),
    /// The owner is a follower itself.
    #[error("service `{0}` has followers and joins the namespaces of `{1}` itself: make them all join `{1}`")]
    Chain(Name, Name),
    /// The slots of the two modes have nothing in common.
    #[error("the service runs one task beside each task of `{0}`, and must have the same mode")]
    Mode(Name),
    /// The request changes the number of replicas.
    #[error("service `{0}` runs one task beside each task of `{1}`: scale `{1}` instead")]
    Scale(Name, Name),
    /// The other slots would keep a spec that has no owner any more.
    #[error(
        "a service cannot leave the namespaces of `{0}` through a canary: remove the canary for this update"
    )]
    Canary(Name),
}

/// Checks a service's pairs in a state.
pub(super) fn check(state: &State, spec: &ServiceSpec) -> Result<(), FollowerError> {
    let Some(follows) = &spec.task.follows else { return Ok(()) };
    let name = follows.owner.clone();
    let owner = state.service_named(&name).map(|owner| &*owner.spec);
    let owner = owner.filter(|owner| stack_of(&owner.labels) == stack_of(&spec.labels) && !owner.task.edge);
    let Some(owner) = owner else { return Err(FollowerError::NoOwner(name)) };
    let is_followed =
        |other: &Service| other.spec.task.follows.as_ref().is_some_and(|it| it.owner == spec.name);
    if spec.mode.is_job() {
        Err(FollowerError::FromJob(name))
    } else if let Some(next) = &owner.task.follows {
        Err(FollowerError::Chain(name, next.owner.clone()))
    } else if state
        .followers()
        .any(|other| is_followed(other) && stack_of(&other.spec.labels) == stack_of(&spec.labels))
    {
        Err(FollowerError::Chain(spec.name.clone(), name))
    } else if owner.mode.is_job() {
        Err(FollowerError::Job(name))
    } else if (owner.mode == ServiceMode::Global) != (spec.mode == ServiceMode::Global) {
        Err(FollowerError::Mode(name))
    } else {
        Ok(())
    }
}

/// Rejects an update that sets a follower's own scale.
pub(super) fn check_scale(present: &ServiceSpec, spec: &ServiceSpec) -> Result<(), FollowerError> {
    match &spec.task.follows {
        Some(follows) if spec.mode != present.mode => {
            Err(FollowerError::Scale(spec.name.clone(), follows.owner.clone()))
        }
        _ => Ok(()),
    }
}

/// Rejects a canary of the update that ends a service's time as a follower.
pub(super) fn check_canary(present: &ServiceSpec, spec: &ServiceSpec) -> Result<(), FollowerError> {
    let follows = present.task.follows.as_ref().filter(|_| spec.update.has_canaries());
    follows.map_or(Ok(()), |follows| Err(FollowerError::Canary(follows.owner.clone())))
}

/// Checks the services of a stack in the state that its deployment leaves.
pub(super) fn check_stack(state: &State, stack: &StackSpec, problems: &mut Problems) {
    for service in stack.services.iter().filter_map(|one| state.service_named(&one.spec.name)) {
        if let Err(error) = check(state, &service.spec) {
            problems.0.extend(
                Problems::one(FOLLOWS, error).within(&ErrorObject::new("service", &service.spec.name)).0,
            );
        }
    }
}
