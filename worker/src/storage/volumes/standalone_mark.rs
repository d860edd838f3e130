//! Marks the volumes that no service task has mounted. A worker does not know the cluster's services, so it removes only
//! these without `--force`.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

const FILE: &str = ".standalone";

/// Marks the volume in a directory.
pub(super) fn set(volume: &Path) -> io::Result<()> {
    File::create(volume.join(FILE)).map(drop)
}

/// Durably removes the mark, if there is one.
pub(super) fn clear(volume: &Path) -> io::Result<()> {
    match fs::remove_file(volume.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| File::open(volume)?.sync_all()),
    }
}

/// Whether the volume in a directory is marked.
pub(super) fn is_set(volume: &Path) -> bool {
    volume.join(FILE).exists()
}
