//! The `depends_on` conditions that a service of a stack still waits for.

use super::conditions;
use crate::state::{
    State,
    records::releases::{Phase, Release},
};
use proto::model::{
    Name, RolloutState, Service, ServiceId, ServiceSpec, Stack, StackCondition, StackDependency, StackSpec,
};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the services that may not start yet, each with a message that names its unmet dependencies.
pub fn waiting(state: &State) -> BTreeMap<ServiceId, String> {
    let mut waiting = BTreeMap::new();
    for stack in state.stacks() {
        for service in stack.waiting.iter().filter_map(|&id| state.service(id)) {
            let unmet: Vec<String> = unmet(state, stack, service).map(conditions::in_words).collect();
            if !unmet.is_empty() {
                waiting.insert(service.id, format!("waiting for {}", unmet.join(" and for ")));
            }
        }
    }
    waiting
}

/// Returns the direct dependencies that do not meet their conditions, or else one at any depth that the latest release awaits.
pub(crate) fn unmet<'a>(
    state: &'a State,
    stack: &'a Stack,
    service: &'a Service,
) -> impl Iterator<Item = &'a StackDependency> {
    let asked = stack.spec.services.iter().find(|one| one.spec.name == service.spec.name);
    let dependencies =
        asked.into_iter().flat_map(|one| one.depends_on.iter().filter(|it| !is_owner(&one.spec, it)));
    let mut direct = dependencies.filter(move |it| !conditions::is_met(state, it)).peekable();
    let release =
        state.latest_release(stack.id).filter(|it| it.options.is_ordered && direct.peek().is_none());
    direct.chain(release.and_then(|release| unmet_dependency(state, release, &service.spec.name)))
}

/// Returns the nearest dependency that the release changes, and that does not meet its condition yet.
pub(crate) fn unmet_dependency<'a>(
    state: &State,
    release: &'a Release,
    name: &Name,
) -> Option<&'a StackDependency> {
    let spec = release.spec.services.iter().map(|one| &one.spec).find(|spec| spec.name == *name);
    let mut all = dependencies(&release.spec, name).into_iter();
    all.find(|it| !spec.is_some_and(|spec| is_owner(spec, it)) && !is_met(state, release, it))
}

/// Returns whether a dependency is a follower's owner. The node enforces that one for each task, so both can be updated at once.
pub(crate) fn is_owner(spec: &ServiceSpec, dependency: &StackDependency) -> bool {
    spec.task.follows.as_ref().is_some_and(|follows| follows.owner == dependency.service)
}
/// Returns whether another service of the stack waits for this one to complete.
pub fn is_step(spec: &StackSpec, service: &Name) -> bool {
    let mut dependencies = spec.services.iter().flat_map(|one| &one.depends_on);
    dependencies.any(|it| it.condition == StackCondition::Completed && it.service == *service)
}

/// Returns the direct and transitive dependencies of a service, nearest first.
pub(crate) fn dependencies<'a>(spec: &'a StackSpec, service: &Name) -> Vec<&'a StackDependency> {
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
            service.is_some_and(|it| !is_reverted(it, revision)) && conditions::is_met(state, dependency)
        }
    }
}

/// Returns whether a service has been rolled back since `revision`.
pub(crate) fn is_reverted(service: &Service, revision: u64) -> bool {
    let rollbacks = [RolloutState::RollingBack, RolloutState::RolledBack, RolloutState::RollbackPaused];
    service.revision.number > revision
        && (service.revision.restores.is_some()
            || service.rollout.as_ref().is_some_and(|it| rollbacks.contains(&it.state)))
}
