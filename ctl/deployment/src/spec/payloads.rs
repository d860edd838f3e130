//! A service's secrets and configs.

use proto::{
    model::{PayloadKind, payload::PayloadUse as Checked},
    wire::PayloadUse,
};

/// Returns whether two entries mount the same secret or config at the same path.
pub fn is_same_use(kind: PayloadKind, old: &PayloadUse, new: &PayloadUse) -> bool {
    [&old.name, &old.payload].contains(&&new.payload) && path(kind, old) == path(kind, new)
}

/// The path at which a container finds it.
pub fn path(kind: PayloadKind, used: &PayloadUse) -> String {
    // What was just written has a name in the place of the id.
    let name = if used.name.is_empty() { &used.payload } else { &used.name };
    let target = if used.target.is_empty() { name } else { &used.target };
    Checked::path_of(kind, target)
}
