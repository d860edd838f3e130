//! The IDs that `USER[:GROUP]` has in a stage.

use super::{FilesError, LayeredTree, read_file};
use build_core::tree_path::display;

/// The largest `/etc/passwd` or `/etc/group`, in bytes.
const MAX_DATABASE_BYTES: usize = 16 << 20;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Owner {
    pub uid: u32,
    pub gid: u32,
}

/// The handling of a name that the stage does not define.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UnknownName {
    Reject,
    UseRoot,
}

/// Resolves an owner. Without a group, a name has its primary group, and a number is also the group ID.
pub(super) fn resolve(tree: &LayeredTree, owner: &str, unknown: UnknownName) -> Result<Owner, FilesError> {
    let (user, group) = owner.split_once(':').unwrap_or((owner, ""));
    let (uid, primary) = look_up(tree, "/etc/passwd", user, unknown)?;
    let gid = if group.is_empty() { primary } else { look_up(tree, "/etc/group", group, unknown)?.0 };
    Ok(Owner { uid, gid })
}

/// Returns the third and fourth fields of a name's line: its ID and, for a user, the group ID.
fn look_up(
    tree: &LayeredTree,
    file: &str,
    name: &str,
    unknown: UnknownName,
) -> Result<(u32, u32), FilesError> {
    if let Some(id) = parse_id(name) {
        return Ok((id, id));
    }
    if matches!(name, "" | "root") {
        return Ok((0, 0));
    }
    let content = read_file(tree, file, MAX_DATABASE_BYTES)?.unwrap_or_default();
    let ids = String::from_utf8_lossy(&content).lines().find_map(|line| {
        let mut fields = line.trim().split(':');
        fields.next().filter(|first| *first == name)?;
        Some((parse_id(fields.nth(1)?)?, fields.next().and_then(parse_id).unwrap_or(0)))
    });
    ids.or((unknown == UnknownName::UseRoot).then_some((0, 0))).ok_or_else(|| {
        FilesError::Invalid(format!(
            "cannot find `{}` in the stage's {file}: create it in an earlier step, or use a numeric ID",
            display(name.as_bytes())
        ))
    })
}

/// Parses an ID. The largest number is not one, because chown(2) reads it as "unchanged".
fn parse_id(id: &str) -> Option<u32> {
    id.parse().ok().filter(|id| *id != u32::MAX)
}
