//! What the update of a service waits for.

use super::verdict;
pub use crate::queries::dependencies::is_step;
use crate::{
    queries::{conditions, dependencies::unmet_dependency},
    state::{
        State,
        records::{backups, releases::Release},
    },
};
use proto::model::Name;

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
    let unmet = unmet_dependency(state, release, name).filter(|_| has_started)?;
    Some(format!("waiting for {}", conditions::in_words(unmet)))
}

/// Returns a step whose attempt started before the release, and is still running.
pub(super) fn earlier_step<'a>(state: &'a State, release: &Release) -> Option<&'a Name> {
    let mut tasks = release.awaited_tasks.iter().filter_map(|&id| state.task(id));
    tasks.find(|task| verdict::is_executing(task)).map(|task| &task.spec.name)
}
