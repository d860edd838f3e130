//! Extended attributes that record deliveries. Snapshots, moves and exports carry them with the data, and containers cannot see
//! them. They are a stored format. No function follows a symlink in the last component.

use nix::libc::{EOPNOTSUPP, EPERM};
use proto::file_list::{self, Content, FileList};
use std::{io, path::Path};

/// The start of all their names.
pub(crate) const PREFIX: &str = "trusted.shoal.";
/// On a volume's root: the digest of the last delivery's list.
pub(super) const LIST: &str = "trusted.shoal.list";
/// On a volume's root: the version of the source, once all of it is delivered.
pub(super) const VERSION: &str = "trusted.shoal.version";
/// On a delivered entry: its [`fingerprint`].
pub(super) const ENTRY: &str = "trusted.shoal.entry";

/// Returns a mark, unless it is missing or unreadable.
pub(crate) fn get(path: &Path, name: &str) -> Option<String> {
    String::from_utf8(xattr::get(path, name).ok()??).ok()
}

/// Sets a mark. Returns `false` if the file system has no trusted attributes.
pub(crate) fn set(path: &Path, name: &str, value: &str) -> io::Result<bool> {
    if get(path, name).as_deref() == Some(value) {
        return Ok(true);
    }
    match xattr::set(path, name, value.as_bytes()) {
        Err(error) if matches!(error.raw_os_error(), Some(EOPNOTSUPP | EPERM)) => Ok(false),
        result => result.map(|()| true),
    }
}

pub(super) fn remove(path: &Path, name: &str) -> io::Result<()> {
    if get(path, name).is_some() { xattr::remove(path, name) } else { Ok(()) }
}

/// Identifies contents at a path, so that a renamed file is the container's. It is short enough to fit into an ext4 inode.
pub(super) fn fingerprint(path: &Path, content: &Content) -> String {
    let digest = file_list::digest(&FileList::from([(path.to_owned(), content.clone().with_mode(0))]));
    digest[digest.len() - 32..].to_owned()
}
