//! What the update of a service waits for.

use super::verdict;
pub use crate::queries::dependencies::is_step;
use crate::{
    queries::{conditions, dependencies::unmet_dependency},
    state::{
        State,
        records::{
            backups,
            releases::{Phase, Release},
        },
    },
};
use proto::model::{Name, RolloutState, ServiceSpec, StackSpec};

/// Returns why a service keeps its old spec, if the release is running and has not applied the new one.
pub fn waiting_for(state: &State, release: &Release, service: &Name) -> Option<String> {
    (release.is_running() && release.withholds(service)).then(|| {
        blocker(state, release, service)
            .unwrap_or_else(|| "waiting for the release's other services".to_owned())
    })
}

/// Returns the reason why a service may not be updated yet.
pub(super) fn blocker(state: &State, release: &Release, name: &Name) -> Option<String> {
    let stack = state.stack_named(&release.spec.name).filter(|_| release.options.is_ordered)?;
    let snapshot = release.snapshot.and_then(|id| state.backups().operation(id));
    if snapshot.is_some_and(|it| it.phase < backups::Phase::Storing) {
        return Some("waiting for a snapshot of the stack's data".to_owned());
    }
    let has_started = state.service_named(name).is_some_and(|service| !stack.waiting.contains(&service.id));
    if let Some(step) = earlier_step(state, release).filter(|_| has_started || is_step(&release.spec, name)) {
        return Some(format!(
            "waiting for the running attempt of {step}; deploy with --cancel-running to stop it"
        ));
    }
    // The stack holds back the tasks of a service that has never started.
    if !has_started {
        return None;
    }
    let unmet = unmet_dependency(state, release, name).map(conditions::in_words);
    let promotion = || Some(format!("the promotion of service {}", awaited_canary(state, release, name)?));
    Some(format!("waiting for {}", unmet.or_else(promotion)?))
}

/// Returns the service whose canaries must be promoted before a worker or scheduled job gets the new code. A share of the requests
/// can be tried on it, but not a share of a queue.
pub fn awaited_canary<'a>(state: &State, release: &'a Release, name: &Name) -> Option<&'a Name> {
    let specs = || release.spec.services.iter().map(|one| &one.spec);
    let is_unfinished = |name| release.progress.services.get(name).is_some_and(|phase| *phase != Phase::Done);
    let canary = specs()
        .find(|it| it.update.has_canaries() && is_unfinished(&it.name))
        .filter(|_| state.has_gradual_releases())?;
    specs().any(|it| it.name == *name && is_background(&release.spec, it)).then_some(&canary.name)
}

/// Returns whether a service is a scheduled job, or runs all the time although no client or other service needs it.
fn is_background(stack: &StackSpec, spec: &ServiceSpec) -> bool {
    let is_needed = stack.services.iter().any(|other| {
        other.depends_on.iter().any(|it| it.service == spec.name)
            || other.spec.task.follows.as_ref().is_some_and(|it| it.owner == spec.name)
    });
    let is_server = spec.is_routed() || !spec.ports.is_empty() || spec.is_known_store();
    !(is_needed
        || is_server
        || spec.task.follows.is_some()
        || spec.update.has_canaries()
        || verdict::runs_once(stack, spec))
}

/// Returns whether a release cannot end until a user promotes canaries.
pub fn awaits_promotion(state: &State, release: &Release) -> bool {
    let is_held = |name: &Name| {
        state
            .service_named(name)
            .and_then(|it| it.rollout.as_ref())
            .is_some_and(|it| it.state == RolloutState::Held)
    };
    release.is_running() && release.progress.services.keys().any(is_held)
}

/// Returns a step whose attempt started before the release, and is still running.
pub(super) fn earlier_step<'a>(state: &'a State, release: &Release) -> Option<&'a Name> {
    let mut tasks = release.awaited_tasks.iter().filter_map(|&id| state.task(id));
    tasks.find(|task| verdict::is_executing(task)).map(|task| &task.spec.name)
}
