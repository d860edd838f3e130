//! Access checks that the volume RPCs share. A user of `None` is root.

use manager_core::{
    queries::ownership::is_own_volume,
    state::{State, derived::claims::is_host_path},
};
use proto::model::{Name, User};
use tonic::Status;

/// Returns whether a user may see and manage a volume. Host paths are outside all stacks.
pub(super) fn has_access(user: Option<&User>, state: &State, name: &str) -> bool {
    user.is_none_or(|user| user.stacks.is_empty() || !is_host_path(name) && is_own_volume(user, state, name))
}

/// Rejects a volume that a user may not manage.
pub(super) fn check_access(user: Option<&User>, state: &State, name: &str) -> Result<(), Status> {
    if has_access(user, state, name) {
        return Ok(());
    }
    Err(Status::permission_denied(format!(
        "volume {name} is outside your stacks: use a new name that starts with the stack name and `_`, or ask an admin \
         to run `shoal volume adopt --stack`"
    )))
}

/// Validates the owner that a request names, if it names one.
pub(super) fn check_stack(user: Option<&User>, stack: &str) -> Result<Option<String>, Status> {
    if stack.is_empty() {
        return Ok(None);
    }
    let name =
        stack.parse::<Name>().map_err(|error| Status::invalid_argument(format!("--stack: {error}")))?;
    if user.is_some_and(|user| !user.stacks.is_empty() && !user.has_stack(stack)) {
        return Err(Status::permission_denied(format!("stack {name} is outside your stacks")));
    }
    Ok(Some(stack.to_owned()))
}
