//! How much of the disk files take, and when they were last changed.

use crate::Walk;
use rustix::{
    fs::{AtFlags, FileType, Statx, StatxAttributes, StatxFlags, statx},
    io::Errno,
};
use std::{ffi::CStr, io, path::Path};

/// What the kernel counts blocks in, whatever the file system has.
const BLOCK: u64 = 512;

/// Adds up what a folder takes with all that is in it, in bytes; nothing if there is none. What is gone meanwhile is left out, and
/// where something is mounted that is an error of the kind `CrossesDevices`.
pub fn disk_usage(path: &Path) -> io::Result<u64> {
    tree_usage(path).map(|usage| usage.bytes)
}

/// The space that a directory tree takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TreeUsage {
    /// The allocated bytes.
    pub bytes: u64,
    /// The number of entries, including directories.
    pub files: u64,
}

/// Like [`disk_usage`], but also counts the entries.
pub fn tree_usage(path: &Path) -> io::Result<TreeUsage> {
    let mut usage = TreeUsage::default();
    look_at_all(path, |found| {
        usage.bytes += size(found);
        usage.files += 1;
    })?;
    Ok(usage)
}

/// Adds up the sizes of all files and symlinks in a directory, in bytes, as Docker measures a writable layer. Fails as
/// [`disk_usage`] does.
pub fn content_size(path: &Path) -> io::Result<u64> {
    let mut bytes = 0u64;
    look_at_all(path, |found| {
        if !is_folder(found) {
            bytes = bytes.saturating_add(found.stx_size / u64::from(found.stx_nlink.max(1)));
        }
    })?;
    Ok(bytes)
}

/// When anything in a folder was last changed, whatever times its files were given: in seconds, by the clock of who keeps them.
/// Fails as [`disk_usage`] does.
pub fn last_change(path: &Path) -> io::Result<i64> {
    let mut last = 0;
    look_at_all(path, |found| last = last.max(found.stx_ctime.tv_sec))?;
    Ok(last)
}

fn look_at_all(path: &Path, mut take: impl FnMut(&Statx)) -> io::Result<()> {
    let Some(mut walk) = Walk::at(path)? else { return Ok(()) };
    take(&look(&walk, c".")?);
    loop {
        let Some(entry) = walk.next_entry()? else {
            if walk.leave()? {
                continue;
            }
            return Ok(());
        };
        let name = entry.file_name();
        let found = match look(&walk, name) {
            Err(Errno::NOENT) => continue,
            Ok(found) if found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT) => Err(Errno::XDEV),
            found => found,
        };
        let found = found.map_err(|errno| walk.failed(name, errno))?;
        take(&found);
        if is_folder(&found)
            && let Some(folder) = walk.open(name)?
        {
            walk.enter(folder)?;
        }
    }
}

fn look(walk: &Walk, name: &CStr) -> rustix::io::Result<Statx> {
    statx(walk.folder()?, name, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::BASIC_STATS)
}

fn is_folder(found: &Statx) -> bool {
    FileType::from_raw_mode(found.stx_mode.into()).is_dir()
}

/// A file with several names counts in equal parts for each: there may be too many to remember those that were met.
fn size(found: &Statx) -> u64 {
    let names = if is_folder(found) { 1 } else { found.stx_nlink.max(1) };
    found.stx_blocks * BLOCK / u64::from(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs::File, os::unix::fs::MetadataExt, time::UNIX_EPOCH};

    #[test]
    fn a_file_that_is_given_an_old_time_is_changed_by_that() {
        let folder = tempfile::tempdir().unwrap();
        let file = File::create(folder.path().join("file")).unwrap();
        file.set_modified(UNIX_EPOCH).unwrap();
        assert_eq!(last_change(folder.path()).unwrap(), file.metadata().unwrap().ctime());
    }
}
