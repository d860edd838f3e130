//! Volumes whose files are in a directory of the host: host paths, and named volumes that bind one. All functions block.
//!
//! A host path has a hidden directory, `volumes/.host-PATH-HASH`, with the layout of a named volume. It has `_data` only if the
//! path was moved or restored to this node, and service tasks then mount that instead. No user can name it as a volume.

use super::{DATA, Volumes, link, record::Record, report::is_missing};
use nix::{
    errno::Errno,
    fcntl::{OFlag, open, openat},
    sys::stat::{Mode, mkdirat},
};
use proto::model::{
    host_path::{is_host_path, storage_name},
    project_files::FILE_NAME,
};
use std::{
    io,
    path::{Path, PathBuf},
};

pub(super) use proto::model::host_path::MOVED_FROM_LABEL;

/// The empty file next to [`FILE_NAME`] in the copy of a host path that is a single file. Snapshots contain it.
pub(super) const FILE_MARK: &str = ".shoal-file";
/// The start of the name of a host path's directory.
pub(super) const HIDDEN_PREFIX: &str = ".host";

/// Returns the name of the directory of a volume or host path.
pub(super) fn directory_name(name: &str) -> String {
    if is_host_path(name) { format!(".{}", storage_name(name)) } else { name.to_owned() }
}

/// The location of a host path in the data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MovedPath {
    /// The data of the path or ancestor that was moved.
    pub data: PathBuf,
    /// The file or directory in it, unless the path is all of it.
    pub subpath: Option<String>,
}

impl MovedPath {
    /// Creates the missing directories of the subpath, up to the first file or symlink.
    pub(crate) fn create_subpath(&self) -> io::Result<()> {
        let flags = OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        // The data of a replicated path is a link.
        let mut directory = open(&self.data, flags - OFlag::O_NOFOLLOW, Mode::empty())?;
        for name in self.subpath.iter().flat_map(|subpath| Path::new(subpath).iter()) {
            match mkdirat(&directory, name, Mode::from_bits_truncate(0o755)) {
                Ok(()) | Err(Errno::EEXIST) => {}
                Err(errno) => return Err(errno.into()),
            }
            match openat(&directory, name, flags, Mode::empty()) {
                Err(Errno::ENOTDIR | Errno::ELOOP) => break,
                opened => directory = opened?,
            }
        }
        Ok(())
    }
}

impl Volumes {
    /// Returns the directory or file of the host that has the files of a volume or host path. It may not exist.
    pub(crate) fn host_directory(&self, name: &str) -> Option<PathBuf> {
        if is_host_path(name) {
            self.moved_root(name).is_none().then(|| name.into())
        } else {
            self.bound_directory(name)
        }
    }

    /// Returns the location of a host path that was moved to this node, alone or with an ancestor.
    pub(crate) fn moved_path(&self, source: &str) -> Option<MovedPath> {
        let (root, data) = self.moved_root(source)?;
        let subpath = match Path::new(source).strip_prefix(root).ok()?.to_str()? {
            "" => (!is_missing(&data.join(FILE_MARK))).then_some(FILE_NAME),
            rest => Some(rest),
        };
        Some(MovedPath { data, subpath: subpath.map(str::to_owned) })
    }

    /// Returns the path or ancestor that was moved, and its data, without accessing a replicated device.
    pub(super) fn moved_root<'a>(&self, source: &'a str) -> Option<(&'a Path, PathBuf)> {
        let path = Some(Path::new(source)).filter(|path| path.is_absolute())?;
        path.ancestors().find_map(|root| {
            let data = self.directory_of(root.to_str()?).join(DATA);
            link::is_present(&data).then_some((root, data))
        })
    }

    /// Returns where service tasks find a host path. Containers may control the symlinks in it.
    pub(crate) fn effective_path(&self, source: &str) -> PathBuf {
        match self.moved_path(source) {
            Some(MovedPath { data, subpath: Some(subpath) }) => data.join(subpath),
            Some(moved) => moved.data,
            None => source.into(),
        }
    }

    /// Returns the host directory that a named volume binds.
    pub(crate) fn bound_directory(&self, name: &str) -> Option<PathBuf> {
        let dir = Some(self.directory_of(name)).filter(|dir| link::is_present(&dir.join(DATA)))?;
        Record::read(&dir).ok()?.host_directory().map(PathBuf::from)
    }
}
