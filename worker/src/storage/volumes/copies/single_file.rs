//! Converts between a host path that is a single file, and the directory that snapshots and moves copy.

use crate::storage::volumes::{copy::dress, host_directories::FILE_MARK};
use proto::model::project_files::FILE_NAME;
use std::{
    fs::{self, File},
    io,
    path::Path,
};

/// Copies a file into a directory, which is created if needed.
pub(in crate::storage::volumes) fn wrap(file: &Path, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    File::create(directory.join(FILE_MARK))?;
    copy(file, &directory.join(FILE_NAME))
}

/// Durably overwrites a file with the one in a directory. The file keeps its inode.
pub(super) fn unwrap(directory: &Path, file: &Path) -> io::Result<()> {
    copy(&directory.join(FILE_NAME), file)?;
    File::open(file)?.sync_all()
}

/// Returns whether a directory stands for a single file.
pub(super) fn is_wrapped(directory: &Path) -> bool {
    directory.join(FILE_MARK).exists()
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(from)?;
    if !metadata.is_file() {
        return Err(io::Error::other(format!("`{}` is not a regular file", from.display())));
    }
    fs::copy(from, to)?;
    dress(from, to, &metadata)
}
