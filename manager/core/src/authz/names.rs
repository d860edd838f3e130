//! Stack namespaces: the names that a user who is limited to stacks may give to new objects.
//!
//! A name decides only who may create an object. An existing object is authorized by its recorded owner.

use super::Denied;
use crate::{
    state::{ObjectId, State},
    volumes::Owner,
};
use proto::model::{User, stack::stack_of};

/// Rejects a new or renamed object whose name another stack could need. A name without `_` is in no stack's namespace.
pub(super) fn check(user: &User, before: &State, after: &State, object: ObjectId) -> Result<(), Denied> {
    let Some(name) = name_of(after, object) else { return Ok(()) };
    if name_of(before, object) == Some(name) || !name.contains('_') || is_in_namespace(user, before, name) {
        return Ok(());
    }
    Err(Denied::ReservedName { name: user.name.clone(), object: super::words(after, before, object) })
}

fn name_of(state: &State, object: ObjectId) -> Option<&str> {
    match object {
        ObjectId::Service(id) => Some(state.service(id)?.spec.name.as_str()),
        ObjectId::Network(id) => Some(state.network(id)?.spec.name.as_str()),
        ObjectId::Payload(id) => Some(state.payload(id)?.spec.name.as_str()),
        _ => None,
    }
}

/// Whether a name starts with one of the user's stacks and `_`. Of stacks `a` and `a_b`, the longer match counts.
pub(super) fn is_in_namespace(user: &User, state: &State, name: &str) -> bool {
    let mut prefixes = name.rmatch_indices('_').map(|(end, _)| &name[..end]);
    prefixes
        .find(|&prefix| user.has_stack(prefix) || known_stacks(state).any(|stack| stack == prefix))
        .is_some_and(|stack| user.has_stack(stack))
}

/// Returns the stacks that have an object, a volume or a user, with duplicates. Docker's client creates no stack object.
pub(super) fn known_stacks(state: &State) -> impl Iterator<Item = &str> {
    let services = state.services().map(|it| &it.spec.labels);
    let networks = state.networks().map(|it| &it.spec.labels);
    let payloads = state.payloads().map(|it| &it.spec.labels);
    let of_labels = services.chain(networks).chain(payloads).filter_map(stack_of);
    let of_volumes = state.volumes().filter_map(|record| match &record.owner {
        Owner::Stack(stack) => Some(stack.as_str()),
        Owner::None | Owner::Ambiguous => None,
    });
    let users = state.cluster().into_iter().flat_map(|cluster| cluster.people.values());
    let of_users = users.flat_map(|user| &user.stacks).map(|stack| stack.as_str());
    state.stacks().map(|it| it.spec.name.as_str()).chain(of_users).chain(of_labels).chain(of_volumes)
}
