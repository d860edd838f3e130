//! Services that a release's files lacked, but that kept running. If a later release prunes them, a rollback creates them again.

use crate::{
    stacks,
    state::{State, records::releases::Release},
};
use proto::model::{Name, Stack, StackService, StackSpec};
use std::{collections::BTreeSet, sync::Arc};

/// Returns the services of a stack that are not in `spec`.
pub(super) fn names(state: &State, spec: &StackSpec) -> BTreeSet<Name> {
    let stack = state.stack_named(&spec.name).filter(|_| state.has_gradual_releases());
    let members = stack.into_iter().flat_map(|stack| stacks::services_of(state, stack));
    let left_over =
        members.filter(|it| !it.removing && !it.spec.is_one_off() && find(spec, &it.spec.name).is_none());
    left_over.map(|it| it.spec.name.clone()).collect()
}

/// Returns `target` with its pruned services, and with the networks, secrets and configs that only they use.
pub(super) fn with_pruned(state: &State, stack: &Stack, target: &Release) -> Release {
    let mut merged = target.clone();
    for name in pruned(state, stack, target) {
        let Some((origin, service)) = last_deployed(state, stack, target, name) else { continue };
        let spec = Arc::make_mut(&mut merged.spec);
        let task = &service.spec.task;
        for (id, network) in
            task.attachments.iter().filter_map(|it| origin.networks.get_key_value(&it.network))
        {
            merged.networks.insert(*id, network.clone());
            if !spec.networks.iter().any(|it| it.name == *network) {
                spec.networks.extend(origin.spec.networks.iter().find(|it| it.name == *network).cloned());
            }
        }
        for (payload, recorded) in origin.spec.payloads.iter().zip(&origin.payloads) {
            let is_used =
                recorded.is_some_and(|(id, _)| task.container.payloads().any(|(_, it)| it.payload == id));
            if is_used && !spec.payloads.iter().any(|it| (it.kind, &it.name) == (payload.kind, &payload.name))
            {
                spec.payloads.push(payload.clone());
                merged.payloads.push(*recorded);
            }
        }
        spec.services.push(StackService { depends_on: Vec::new(), ..service.clone() });
        merged.logins.extend(origin.logins.get(name).map(|login| (name.clone(), login.clone())));
    }
    merged
}

/// Returns the pruned services that a rollback to release `number` cannot create, because no release with their spec is kept.
pub fn unrestorable<'a>(state: &'a State, stack: &Stack, number: u64) -> Vec<&'a Name> {
    let Some(target) = state.releases(stack.id).iter().find(|it| it.number == number) else {
        return Vec::new();
    };
    pruned(state, stack, target).filter(|name| last_deployed(state, stack, target, name).is_none()).collect()
}

/// A service that a user has removed stays removed.
fn pruned<'a>(
    state: &'a State,
    stack: &Stack,
    target: &'a Release,
) -> impl Iterator<Item = &'a Name> + use<'a> {
    let later = state.releases(stack.id).iter().filter(|it| it.number > target.number);
    let is_pruned = move |name: &Name| later.clone().any(|it| it.pruned.contains(name));
    target.left_over.iter().filter(move |name| state.service_named(name).is_none() && is_pruned(name))
}

fn last_deployed<'a>(
    state: &'a State,
    stack: &Stack,
    target: &Release,
    name: &Name,
) -> Option<(&'a Release, &'a StackService)> {
    let earlier =
        state.releases(stack.id).iter().rev().filter(|it| it.number < target.number && !it.withholds(name));
    earlier.map(Arc::as_ref).find_map(|release| Some((release, find(&release.spec, name)?)))
}

fn find<'a>(spec: &'a StackSpec, name: &Name) -> Option<&'a StackService> {
    spec.services.iter().find(|one| one.spec.name == *name)
}
