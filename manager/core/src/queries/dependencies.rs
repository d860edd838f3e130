//! The `depends_on` conditions that a service of a stack still waits for.

use super::conditions;
use crate::state::{
    State,
    records::releases::{Phase, Release},
};
use proto::model::{
    Name, RolloutState, Service, ServiceId, ServiceSpec, Stack, StackCondition, StackDependency, StackSpec,
    stack::stack_of,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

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

/// Returns the names of the services that a service of a stack depends on, at any depth.
pub fn names_of_dependencies<'a>(state: &'a State, spec: &ServiceSpec) -> BTreeSet<&'a str> {
    let all = state.stack_with(spec).into_iter().flat_map(|stack| dependencies(&stack.spec, &spec.name));
    all.map(|it| it.service.as_str()).collect()
}

/// Returns the services that depend on a service at any depth, also those that are being removed. Its followers stop with it.
pub(crate) fn dependents<'a>(
    state: &'a State,
    service: &'a Service,
) -> impl Iterator<Item = &'a Arc<Service>> {
    let name = &service.spec.name;
    let depends = move |stack: &Stack, other: &Service| {
        stack_of(&other.spec.labels) == Some(stack.spec.name.as_str())
            && other.spec.task.follows.as_ref().is_none_or(|follows| follows.owner != *name)
            && dependencies(&stack.spec, &other.spec.name).iter().any(|it| it.service == *name)
    };
    let is_needed = move |stack: &&Stack| {
        stack.spec.services.iter().flat_map(|it| &it.depends_on).any(|it| it.service == *name)
    };
    let stack = state.stack_with(&service.spec).filter(is_needed);
    stack.into_iter().flat_map(move |stack| state.services().filter(move |other| depends(stack, other)))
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
