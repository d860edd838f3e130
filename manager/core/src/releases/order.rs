//! What the update of a service waits for.

use super::{Phase, Release, verdict};
use crate::{stacks::conditions, state::State};
use proto::model::{Name, StackCondition, StackDependency, StackSpec};
use std::collections::BTreeSet;

/// Returns whether another service of the stack waits for this one to complete.
pub fn is_step(spec: &StackSpec, service: &Name) -> bool {
    let mut dependencies = spec.services.iter().flat_map(|one| &one.depends_on);
    dependencies.any(|it| it.condition == StackCondition::Completed && it.service == *service)
}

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

/// Returns the nearest dependency that the release changes, and that does not meet its condition yet.
pub(crate) fn unmet_dependency<'a>(
    state: &State,
    release: &'a Release,
    name: &Name,
) -> Option<&'a StackDependency> {
    dependencies(&release.spec, name).into_iter().find(|it| !is_met(state, release, it))
}

/// Returns a step whose attempt started before the release, and is still running.
pub(super) fn earlier_step<'a>(state: &'a State, release: &Release) -> Option<&'a Name> {
    let mut tasks = release.awaited_tasks.iter().filter_map(|&id| state.task(id));
    tasks.find(|task| verdict::is_executing(task)).map(|task| &task.spec.name)
}

/// Returns the direct and transitive dependencies of a service, nearest first.
pub(super) fn dependencies<'a>(spec: &'a StackSpec, service: &Name) -> Vec<&'a StackDependency> {
    let direct = |name: &Name| -> &'a [StackDependency] {
        spec.services.iter().find(|one| one.spec.name == *name).map_or(&[], |one| &one.depends_on)
    };
    let mut found: Vec<&StackDependency> = direct(service).iter().collect();
    let (mut visited, mut next) = (BTreeSet::new(), 0);
    while let Some(&dependency) = found.get(next) {
        if visited.insert(&dependency.service) {
            found.extend(direct(&dependency.service));
        }
        next += 1;
    }
    found
}

/// Returns whether a dependency meets its condition with the release's spec. One that the release does not change always does.
fn is_met(state: &State, release: &Release, dependency: &StackDependency) -> bool {
    match release.progress.services.get(&dependency.service) {
        None | Some(Phase::Done) => true,
        Some(Phase::Waiting) => false,
        Some(&Phase::Applied { revision, .. }) => {
            let service = state.service_named(&dependency.service);
            service.is_some_and(|it| !verdict::is_reverted(it, revision))
                && conditions::is_met(state, dependency)
        }
    }
}
