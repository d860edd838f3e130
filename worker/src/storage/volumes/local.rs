//! Populates an existing local volume in place, since running containers may have its directory mounted.
//!
//! The copy is built next to `_data`, where no container sees it, and is renamed to [`MOVING`] once it is complete and on
//! disk. After a crash an incomplete copy is discarded, and a complete one is moved the rest of the way.

use super::{
    DATA, MAKING, MOVING,
    copy::{CopyError, dress, tree},
    shared::move_all,
    sync,
};
use nix::{
    errno::Errno,
    fcntl::{OFlag, OpenHow, ResolveFlag, openat2},
};
use std::{
    fs::{self, File},
    io,
    path::Path,
};
use worker_files::remove_tree;

/// Whether a volume is empty, or holds only part of a copy.
pub(super) fn is_unfilled(volume: &Path) -> io::Result<bool> {
    // In this order: the copy has its name before the first entry is moved, and until after the last.
    Ok(is_empty(&volume.join(DATA))? || volume.join(MOVING).exists())
}

/// Whether `_data` is a mount point or a symlink, so that entries cannot be renamed into it.
pub(super) fn is_relocated(volume: &Path) -> bool {
    leaves_mount(volume, Path::new(DATA))
}

/// Whether a path below a directory crosses a mount point or a symlink.
pub(super) fn leaves_mount(dir: &Path, path: &Path) -> bool {
    let resolve = ResolveFlag::RESOLVE_NO_XDEV | ResolveFlag::RESOLVE_NO_SYMLINKS;
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(resolve);
    File::open(dir).is_ok_and(|dir| matches!(openat2(&dir, path, how), Err(Errno::EXDEV | Errno::ELOOP)))
}

/// Copies a directory into a volume if that is empty. The caller holds the volume's lock.
pub(super) fn fill(from: &Path, volume: &Path) -> Result<(), CopyError> {
    let (data, making) = (volume.join(DATA), volume.join(MAKING));
    let failed = |source| CopyError { to: data.clone(), source };
    remove_tree(&making).map_err(failed)?;
    if !is_empty(&data).map_err(failed)? {
        return Ok(());
    }
    if is_empty(from).map_err(failed)? {
        // Only the owner and mode, which need no staging.
        return fs::metadata(from).and_then(|like| dress(from, &data, &like)).map_err(failed);
    }
    fs::create_dir(&making).map_err(failed)?;
    let commit = || -> io::Result<()> {
        sync(&making)?;
        // A running container may have written to the volume during the copy.
        if is_empty(&data)? {
            fs::rename(&making, volume.join(MOVING))?;
        }
        finish(volume)
    };
    let filled = tree(from, &making).and_then(|()| commit().map_err(failed));
    // What stays is removed before the next copy.
    let _ = remove_tree(&making);
    filled
}

/// Moves a complete copy into the volume, if there is one. The caller holds the volume's lock.
pub(super) fn finish(volume: &Path) -> io::Result<()> {
    let (data, moving) = (volume.join(DATA), volume.join(MOVING));
    let like = match fs::metadata(&moving) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        like => like?,
    };
    while move_all(&moving, &data)? {}
    dress(&moving, &data, &like)?;
    remove_tree(&moving)
}

pub(super) fn is_empty(dir: &Path) -> io::Result<bool> {
    Ok(fs::read_dir(dir)?.next().transpose()?.is_none())
}
