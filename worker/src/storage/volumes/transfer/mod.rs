//! Export and import of local volumes as tar archives. All functions block.
//!
//! An import is extracted next to `_data`, and renamed to it once it is complete and on disk. It takes the volume's lock
//! only for that step, so a stalled client cannot block a container.

mod error;
mod extract;
#[cfg(test)]
mod tests;

pub(crate) use error::TransferError;
pub(super) use error::disk_error;
pub(super) use extract::extract;

use super::{
    DATA, MOVING, REMOVING, Volumes, import_mark::ImportMark, link, local, locked, named, put_back,
    record::Record, remove_copies, standalone_mark, sync,
};
use nix::{
    errno::Errno,
    fcntl::{Flock, FlockArg},
};
use proto::{error_chain::Chain, model::VolumeOptions};
use std::{
    fs::{self, DirBuilder, File},
    io::{self, Read, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
};
use tracing::warn;
use worker_files::{Root, remove_tree};

const IMPORTING: &str = ".importing";

/// Lists the containers that have the volume mounted, or are about to mount it.
type Users<'a> = &'a dyn Fn() -> Result<Vec<String>, TransferError>;

impl Volumes {
    /// Writes the entries of a volume's archive, from the volume itself or from a copy of it. Returns the number of sockets, which
    /// tar cannot store. The caller ends the archive.
    pub(crate) fn export(
        &self,
        name: &str,
        copy: Option<&Path>,
        mut to: impl Write,
    ) -> Result<u64, TransferError> {
        let data = self.local_dir(name)?.join(DATA);
        let inode = || fs::metadata(&data).map(|found| found.ino()).ok();
        let before = inode().ok_or(TransferError::NotFound)?;
        let sockets = Root::open(copy.unwrap_or(&data))?.export(&mut to)?;
        // The walk skips files that vanish, so it does not notice a `volume rm`.
        if inode() == Some(before) { Ok(sockets) } else { Err(TransferError::Removed) }
    }

    /// Atomically creates a volume from an archive, or fills an empty one. `unprivileged` rejects device files and
    /// privileged extended attributes. `stack` becomes the owner.
    pub(crate) fn import(
        &self,
        name: &str,
        from: impl Read,
        unprivileged: bool,
        stack: Option<&str>,
        users: Users,
    ) -> Result<(), TransferError> {
        let dir = self.local_dir(name)?;
        let failed = disk_error(&dir);
        check_vacant(&dir, DATA, users)?;
        DirBuilder::new().recursive(true).mode(0o711).create(&dir).map_err(failed)?;
        let staging = Staging::claim(&dir)?;
        remove_tree(&staging.path).map_err(failed)?;
        DirBuilder::new().mode(0o700).create(&staging.path).map_err(failed)?;
        let described = extract(from, &staging.path, unprivileged)?;
        let content = extract::content(&staging.path, &described).map_err(failed)?;
        sync(&staging.path).map_err(failed)?;
        if commit(&dir, &content, stack, users)? {
            self.emit("create", name, None, Vec::new());
        }
        Ok(())
    }

    /// Removes the files of imports that a crash interrupted.
    pub(crate) fn remove_interrupted_imports(&self) {
        let dirs = fs::read_dir(&self.named).into_iter().flatten().flatten().map(|entry| entry.path());
        for dir in dirs.filter(|dir| dir.join(IMPORTING).exists()) {
            // The claim fails for an import that is in progress.
            drop(Staging::claim(&dir));
        }
    }

    /// Returns the directory of a volume, which may not exist. Fails if the content is on a device or with a plugin.
    fn local_dir(&self, name: &str) -> Result<PathBuf, TransferError> {
        named::check(name, &VolumeOptions::default())?;
        let dir = self.named.join(name);
        link::check_mounted(&dir.join(DATA))?;
        if dir.join(DATA).is_dir() {
            check_local(&dir)?;
        } else if let Some(plugin) = self.plugins.owners(name).pop() {
            return Err(TransferError::NotLocal(format!("a volume of plugin {plugin}")));
        }
        Ok(dir)
    }
}

/// The exclusive use of a volume's [`IMPORTING`] directory, which is removed on drop.
struct Staging {
    path: PathBuf,
    _lock: Flock<File>,
}

impl Staging {
    fn claim(dir: &Path) -> Result<Self, TransferError> {
        match Flock::lock(File::open(dir).map_err(disk_error(dir))?, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => Ok(Self { path: dir.join(IMPORTING), _lock: lock }),
            Err((_, Errno::EAGAIN)) => Err(TransferError::Busy),
            Err((_, errno)) => Err(disk_error(dir)(errno.into())),
        }
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if let Err(error) = remove_tree(&self.path) {
            warn!(path = %self.path.display(), error = %Chain(&error), "cannot remove an incomplete volume import");
        }
    }
}

/// Makes `staged` the content of the volume in `dir`, and returns whether the volume is new.
fn commit(dir: &Path, staged: &Path, stack: Option<&str>, users: Users) -> Result<bool, TransferError> {
    let failed = disk_error(dir);
    let (data, removing) = (dir.join(DATA), dir.join(REMOVING));
    let _lock = locked(dir).map_err(failed)?;
    put_back(dir).map_err(failed)?;
    check_vacant(dir, DATA, users)?;
    link::remove(&removing).and_then(|()| remove_copies(dir)).map_err(failed)?;
    let is_new = !data.is_dir();
    if is_new {
        Record::default().replace(dir).and_then(|()| standalone_mark::set(dir)).map_err(failed)?;
        ImportMark::write(dir, stack).and_then(|()| fs::rename(staged, &data)).map_err(failed)?;
    } else {
        check_local(dir)?;
        // Containers mount an existing `_data` without the lock. With it moved aside, a later one waits for the lock, and
        // the second check finds an earlier one.
        fs::rename(&data, &removing).map_err(failed)?;
        let replaced =
            check_vacant(dir, REMOVING, users).and_then(|()| fs::rename(staged, &data).map_err(failed));
        if let Err(error) = replaced {
            fs::rename(&removing, &data).map_err(failed)?;
            return Err(error);
        }
        // After the rename, so that a crash never leaves an empty volume that is marked as imported.
        ImportMark::write(dir, stack).and_then(|()| fs::remove_dir(&removing)).map_err(failed)?;
    }
    sync(dir).map_err(failed)?;
    Ok(is_new)
}

fn check_local(dir: &Path) -> Result<(), TransferError> {
    let record = Record::read(dir).map_err(disk_error(dir))?;
    if record.device.is_some() || record.plugin.is_some() {
        return Err(TransferError::NotLocal(record.shown()));
    }
    Ok(())
}

/// Fails unless a volume is unused, and its subdirectory `content` is missing or empty.
fn check_vacant(dir: &Path, content: &str, users: Users) -> Result<(), TransferError> {
    let users = users()?;
    if !users.is_empty() {
        return Err(TransferError::InUse(users));
    }
    if link::is_link(&dir.join(DATA)) {
        return Err(TransferError::Replicated);
    }
    if local::is_relocated(dir) {
        return Err(TransferError::Relocated);
    }
    match local::is_empty(&dir.join(content)) {
        Ok(true) if !dir.join(MOVING).exists() => Ok(()),
        Ok(_) => Err(TransferError::NotEmpty),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(disk_error(dir)(error)),
    }
}
