//! The symlink that is the `_data` of a [replicated](super::replicated) volume. It dangles while the device is not mounted.
//!
//! I/O on the device can freeze, so only the functions that check the mount access it.

use super::{DATA, LOCK, REMOVING, Volumes, locked, put_back};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use proto::model::host_path::is_host_path;
use replication_core::group::DIRECTORY;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};
use worker_files::{disk_usage, remove_tree};

/// The error for a dangling link. The caller names the volume.
#[derive(Debug, thiserror::Error)]
#[error(
    "its replicated device is not mounted on this node: check `shoal volume ls --cluster`, and try again"
)]
pub(crate) struct Unmounted;

/// Returns the directory on a device that a path links to.
fn target(data: &Path) -> Option<PathBuf> {
    let link = fs::read_link(data).ok()?;
    let relative = link.strip_prefix("..").ok().filter(|rest| rest.starts_with(DIRECTORY))?;
    Some(data.parent()?.parent()?.join(relative))
}

/// Whether a path is a link to a device.
pub(super) fn is_link(data: &Path) -> bool {
    target(data).is_some()
}

/// Whether a path is a directory, or a link to a device, even a dangling one.
pub(super) fn is_present(data: &Path) -> bool {
    is_link(data) || data.is_dir()
}

/// Follows a link to a device, and returns any other path unchanged.
pub(crate) fn resolve(data: &Path) -> PathBuf {
    target(data).unwrap_or_else(|| data.to_owned())
}

/// Returns the parent of a volume's real `_data`. It has the files that describe the contents, or are renamed into them.
pub(super) fn content_dir(volume: &Path) -> PathBuf {
    resolve(&volume.join(DATA)).parent().unwrap_or(volume).to_owned()
}

/// Fails for a dangling link to a device.
pub(crate) fn check_mounted(data: &Path) -> Result<(), Unmounted> {
    if is_link(data) && !data.is_dir() { Err(Unmounted) } else { Ok(()) }
}

/// Checks the mount, and measures a volume's data, whether it is replicated or not.
pub(crate) fn size(data: &Path) -> Option<u64> {
    check_mounted(data).ok()?;
    disk_usage(&resolve(data)).ok()
}

/// Locks a volume, checks its mount, and returns its [`content_dir`].
pub(super) fn lock_contents(volume: &Path) -> io::Result<(File, PathBuf)> {
    let lock = locked(volume)?;
    check_mounted(&volume.join(DATA)).map_err(io::Error::other)?;
    Ok((lock, content_dir(volume)))
}

/// Removes a directory tree, or only the link to a device.
pub(super) fn remove(data: &Path) -> io::Result<()> {
    if is_link(data) { fs::remove_file(data) } else { remove_tree(data) }
}

/// Swaps two directory entries atomically.
pub(super) fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    Ok(renameat2(AT_FDCWD, one, AT_FDCWD, other, RenameFlags::RENAME_EXCHANGE)?)
}

impl Volumes {
    /// Returns the link through which tasks reach a volume or host path, if it is replicated.
    pub(crate) fn link_of(&self, source: &str) -> Option<PathBuf> {
        let data = if is_host_path(source) {
            self.moved_root(source)?.1
        } else {
            self.named.join(source).join(DATA)
        };
        is_link(&data).then_some(data)
    }

    /// Restores the link of a volume or host path whose removal was interrupted. Blocking.
    pub(crate) fn recover_link(&self, source: &str) -> io::Result<()> {
        for dir in self.enclosing(source).iter().filter(|dir| is_link(&dir.join(REMOVING))) {
            let _lock = locked(dir)?;
            put_back(dir)?;
        }
        Ok(())
    }

    /// Keeps volumes from being switched or unlinked until the result is dropped. `paths` may lie in further volumes. Blocking.
    pub(crate) fn block_switches(&self, sources: &[String], paths: &[PathBuf]) -> io::Result<Vec<File>> {
        let mut locks = Vec::new();
        if !self.named.join(DIRECTORY).exists() {
            return Ok(locks);
        }
        let mut dirs = BTreeSet::from_iter(sources.iter().flat_map(|source| self.enclosing(source)));
        let names = paths.iter().filter_map(|path| path.strip_prefix(&self.named).ok()?.iter().next());
        dirs.extend(names.map(|name| self.named.join(name)));
        for path in dirs.iter().map(|dir| dir.join(LOCK)).filter(|path| path.exists()) {
            let lock = File::open(path)?;
            lock.lock_shared()?;
            locks.push(lock);
        }
        Ok(locks)
    }

    /// Returns the directory of a volume, or those of a host path and its ancestors.
    fn enclosing(&self, source: &str) -> Vec<PathBuf> {
        let names = Path::new(source).ancestors().filter_map(Path::to_str).filter(|name| !name.is_empty());
        names.map(|name| self.directory_of(name)).collect()
    }
}
