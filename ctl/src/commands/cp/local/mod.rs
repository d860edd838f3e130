//! The client's side of a copy. Unlike `worker-files`, which serves the container's side, it needs no Linux syscalls.

mod pack;
mod root;
#[cfg(test)]
mod tests;
mod unpack;

pub use pack::pack;
pub use root::Root;
pub use unpack::{Content, unpack};

use std::{
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

/// The most symlinks in one path, as in Linux.
pub const LINKS_MAX: usize = 40;

/// A failure to read or write local files.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    #[error("directory `{0}` not found")]
    NoDirectory(PathBuf),
    #[error("cannot read `{path}`")]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot write `{path}`")]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot copy `{0}`: it is on a kernel pseudo-filesystem; save its content to a file first")]
    PseudoFile(PathBuf),
    #[error("cannot copy `{0}`: only regular files, directories and links are supported")]
    Unsupported(PathBuf),
    #[error("invalid archive")]
    Archive(#[source] io::Error),
    #[error("archive entry `{0}` is outside the destination directory")]
    Outside(PathBuf),
    #[error("cannot overwrite directory `{0}` with a file")]
    OverDirectory(PathBuf),
    #[error("cannot overwrite non-directory `{0}` with a directory")]
    OverFile(PathBuf),
}

impl FilesError {
    fn read<E: Into<io::Error>>(path: &Path) -> impl FnOnce(E) -> Self {
        move |source| Self::Read { path: path.to_owned(), source: source.into() }
    }

    fn write<E: Into<io::Error>>(path: &Path) -> impl FnOnce(E) -> Self {
        move |source| Self::Write { path: path.to_owned(), source: source.into() }
    }
}

/// The properties of a file that decide where a copy goes.
pub struct FileStat {
    pub is_directory: bool,
    pub link_target: Option<PathBuf>,
}

/// Describes a file without following a final symlink. Returns `None` if it does not exist.
pub fn stat(path: &Path) -> Result<Option<FileStat>, FilesError> {
    let metadata = match fs::symlink_metadata(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        metadata => metadata.map_err(FilesError::read(path))?,
    };
    let link_target =
        metadata.is_symlink().then(|| fs::read_link(path)).transpose().map_err(FilesError::read(path))?;
    Ok(Some(FileStat { is_directory: metadata.is_dir(), link_target }))
}
