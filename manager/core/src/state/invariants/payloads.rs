//! Secrets, configs and their versions stay while they are in use.

use super::route_secrets::{secret_users, setting_that_uses, uses_secret};
use crate::state::State;
use proto::model::{Payload, PayloadId, PayloadKind, PayloadUse, Service, ServiceSpec, Task};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Returns whether a spec's tasks use a secret or config.
pub fn uses(spec: &ServiceSpec, payload: PayloadId) -> bool {
    spec.task.container.payloads().any(|(_, used)| used.payload == payload)
}

/// Returns the services whose tasks or routes use a secret or config, in their spec or in the previous one, to which they can be
/// rolled back automatically. Older revisions do not count, nor do services that are being removed.
pub fn users(state: &State, payload: PayloadId) -> impl Iterator<Item = &Arc<Service>> {
    let has_file = move |service: &&Arc<Service>| {
        let previous = service.previous.as_ref().is_some_and(|before| uses(&before.spec, payload));
        !service.removing && (uses(&service.spec, payload) || previous)
    };
    let of_routes = state.payload(payload).into_iter().flat_map(move |it| secret_users(state, it));
    state.possible_users(payload).filter(has_file).chain(of_routes.filter(move |service| !has_file(service)))
}

/// Returns whether a spec's tasks or routes use a secret or config.
pub(crate) fn is_used_by(spec: &ServiceSpec, payload: &Payload) -> bool {
    uses(spec, payload.id) || uses_secret(spec, payload)
}

/// Returns whether a service or the cluster's settings prevent the removal of a secret or config.
pub(crate) fn is_in_use(state: &State, id: PayloadId) -> bool {
    users(state, id).next().is_some()
        || state.payload(id).is_some_and(|payload| setting_that_uses(state, payload).is_some())
}

/// The secrets and configs that a spec names.
pub(crate) fn of(spec: &ServiceSpec) -> impl Iterator<Item = PayloadId> {
    spec.task.container.payloads().map(|(_, used)| used.payload)
}

/// Returns the secrets and configs of all specs of a service.
pub(crate) fn of_all_specs(service: &Service) -> impl Iterator<Item = PayloadId> {
    specs(service).flat_map(of)
}

/// The first secret or config of a spec that is gone, or whose content is.
pub fn gone<'a>(state: &State, spec: &'a ServiceSpec) -> Option<(PayloadKind, &'a PayloadUse)> {
    let is_there = |used: &PayloadUse| {
        state.payload(used.payload).is_some_and(|payload| payload.current(used.edition).is_some())
    };
    spec.task.container.payloads().find(|(_, used)| !is_there(used))
}

/// Returns the current spec of a service, and its rollback targets.
fn specs(service: &Service) -> impl Iterator<Item = &ServiceSpec> {
    let revisions = service.revisions.iter().map(|revision| &*revision.spec);
    let before = service.previous.iter().map(|before| &*before.spec).chain(revisions);
    before.chain([&*service.spec])
}

/// Returns whether any spec of any service uses a secret or config.
pub(crate) fn is_needed(state: &State, payload: PayloadId) -> bool {
    let needs = |service: &Arc<Service>| !service.removing && specs(service).any(|spec| uses(spec, payload));
    state.possible_users(payload).any(needs)
}

/// Returns the versions of a payload that services, their revisions and releases use, and those that tasks of jobs may still request:
/// a new version starts no other run.
pub(crate) fn needed(state: &State, payload: &Payload) -> BTreeSet<u64> {
    let released =
        state.released_versions(payload).into_iter().filter_map(|version| payload.current(version));
    let mut needed: BTreeSet<u64> = released.map(|(number, _)| number).collect();
    for service in state.possible_users(payload.id).filter(|service| !service.removing) {
        let used = specs(service).flat_map(|spec| spec.task.container.payloads());
        let used = used.filter(|(_, used)| used.payload == payload.id);
        needed.extend(used.filter_map(|(_, used)| payload.current(used.edition)).map(|(number, _)| number));
        if service.spec.mode.is_job() {
            let wanted = wanted_by(state, state.tasks_of(service.id));
            needed.extend(
                wanted.into_iter().filter(|((of, _), _)| *of == payload.id).map(|(_, number)| number),
            );
        }
    }
    needed
}

/// Maps each version that the specs of unfinished tasks name to the version that they are sent.
pub fn wanted_by<'a>(
    state: &State,
    tasks: impl Iterator<Item = &'a Arc<Task>>,
) -> BTreeMap<(PayloadId, u64), u64> {
    let mut wanted = BTreeMap::new();
    for task in tasks.filter(|task| !task.status.state.is_terminal()) {
        for (_, used) in task.spec.task.container.payloads() {
            let found = state.payload(used.payload).and_then(|payload| payload.current(used.edition));
            wanted.extend(found.map(|(number, _)| ((used.payload, used.edition), number)));
        }
    }
    wanted
}
