//! Stack namespaces: the names that a user who is limited to stacks may give to new objects.
//!
//! A name decides only who may create an object. An existing object is authorized by its recorded owner.

use super::Denied;
use crate::{
    queries::ownership::is_in_namespace,
    state::{ObjectId, State},
};
use proto::model::User;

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
