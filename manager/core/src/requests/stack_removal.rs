//! Removes a stack with all its objects.

use super::{service, stack_payloads};
use crate::{
    stacks,
    state::{Change, Expect, ObjectId, State, Transaction, records::sources::Source},
};
use proto::{
    model::{
        Name, NetworkId, PayloadKind, PayloadName, Problems, Service, Stack, Timestamp, stack::stack_of,
    },
    wire::ErrorObject,
};
use std::{collections::BTreeSet, sync::Arc};

/// The removal of a stack.
#[derive(Debug, Clone)]
pub struct Removed {
    /// The transaction.
    pub transaction: Transaction,
    /// The services' names.
    pub services: Vec<Name>,
    /// The networks' names.
    pub networks: Vec<Name>,
    /// The secrets' and configs' names.
    pub payloads: Vec<(PayloadKind, PayloadName)>,
}

/// Removes a stack's source, except for its variables, and its services at once, and its other objects when no task needs them. Fails if a service outside the
/// stack uses one of them.
pub fn remove(state: &State, stack: &Stack, now: Timestamp) -> Result<Removed, Problems> {
    remove_with(state, stack, false, now)
}

/// Like [`remove`], but removes the stored variables too if `variables` is set.
pub fn remove_with(
    state: &State,
    stack: &Stack,
    variables: bool,
    now: Timestamp,
) -> Result<Removed, Problems> {
    let mut problems = Problems::default();
    let mut transaction = Transaction::default();
    let mut removed = Removed {
        transaction: Transaction::default(),
        services: Vec::new(),
        networks: Vec::new(),
        payloads: Vec::new(),
    };
    for service in stacks::services_of(state, stack) {
        if !service.removing && !stacks::has_dependents(state, service) {
            let removal = service::remove(service, now);
            transaction.expect.extend(removal.expect);
            transaction.changes.extend(removal.changes);
        }
        removed.services.push(service.spec.name.clone());
    }
    transaction.changes.extend(remove_source(state, &stack.spec.name, variables));
    let mut leaving = BTreeSet::new();
    for id in stacks::networks_of(state, stack) {
        check_leaving(state, stack.spec.name.as_str(), id, &mut problems);
        removed.networks.extend(state.network(id).map(|network| network.spec.name.clone()));
        leaving.insert(id);
    }
    let mut leaving_payloads = BTreeSet::new();
    for payload in stacks::payloads_of(state, stack) {
        stack_payloads::check_leaving(state, &stack.spec.name, payload, &mut problems);
        removed.payloads.push((payload.spec.kind, payload.spec.name.clone()));
        leaving_payloads.insert(payload.id);
    }
    transaction.expect.push(Expect { object: ObjectId::Stack(stack.id), version: stack.version });
    let stack = Stack {
        removing: true,
        leaving,
        leaving_payloads,
        waiting: BTreeSet::new(),
        updated_at: now,
        ..stack.clone()
    };
    transaction.changes.push(Change::PutStack(Box::new(stack)));
    problems.finish(Removed { transaction, ..removed })
}

/// Removes a stack's source with its credentials. Its variables stay unless `variables` is set: no command can read them back.
pub fn remove_source(state: &State, stack: &Name, variables: bool) -> Option<Change> {
    let Source { revision, variables: kept, untrusted_variables, env_files, .. } =
        state.source(stack)?.clone();
    let source = Source { revision, variables: kept, untrusted_variables, env_files, ..Source::default() };
    let source = (!variables && !source.variables.0.is_empty()).then(|| Box::new(source));
    Some(Change::SetSource { stack: stack.clone(), revision, source })
}

/// Reports the services outside the stack that use one of its networks.
pub(super) fn check_leaving(state: &State, stack: &str, id: NetworkId, problems: &mut Problems) {
    let Some(network) = state.network(id) else { return };
    note_others(stack, state.services_in(id), ErrorObject::new("network", &network.spec.name), problems);
}

/// Reports those `users` of an object that are outside the stack.
pub(super) fn note_others<'a>(
    stack: &str,
    users: impl Iterator<Item = &'a Arc<Service>>,
    subject: ErrorObject,
    problems: &mut Problems,
) {
    // A service that is being removed releases the object soon.
    let is_other =
        |service: &&Arc<Service>| !service.removing && stack_of(&service.spec.labels) != Some(stack);
    let others = users.filter(is_other);
    let others: Vec<String> = others.map(|service| format!("service `{}`", service.spec.name)).collect();
    if !others.is_empty() {
        let message = format!(
            "it is in use by {}, outside of the stack: update or remove them first",
            others.join(", ")
        );
        problems.add(&subject, message);
    }
}
