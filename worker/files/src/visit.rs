//! Visits every file of a directory tree.

use crate::{Walk, root::by_descriptor};
use std::{
    ffi::OsStr,
    fs::{self, Metadata},
    io,
    os::unix::ffi::OsStrExt,
    path::Path,
};

/// Calls `visit` for everything below a directory that no other process changes, parents first, at any depth.
///
/// Symlinks are not followed. The path goes through a file descriptor and is valid only during the call, which may remove it.
pub fn visit_tree(root: &Path, mut visit: impl FnMut(&Path, &Metadata) -> io::Result<()>) -> io::Result<()> {
    let mut walk = Walk::at(root)?.ok_or(io::ErrorKind::NotFound)?;
    loop {
        if let Some(entry) = walk.next_entry()? {
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            let path = by_descriptor(&walk.folder()?).join(name);
            let metadata = fs::symlink_metadata(&path)?;
            visit(&path, &metadata)?;
            if metadata.is_dir()
                && let Some(directory) = walk.open(entry.file_name())?
            {
                walk.enter(directory)?;
            }
        } else if !walk.leave()? {
            return Ok(());
        }
    }
}
