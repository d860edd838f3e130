//! Volumes whose files are in a directory of the host: host paths, and named volumes that bind one. All functions block.
//!
//! A host path has a hidden directory, `volumes/.host-PATH-HASH`, with the layout of a named volume. It has `_data` only if the
//! path was moved or restored to this node, and service tasks then mount that instead. No user can name it as a volume.

use super::{DATA, Volumes, record::Record};
use proto::model::host_path::{is_host_path, storage_name};
use std::path::PathBuf;

/// The start of the name of a host path's directory.
pub(super) const HIDDEN_PREFIX: &str = ".host";

/// Returns the name of the directory of a volume or host path.
pub(super) fn directory_name(name: &str) -> String {
    if is_host_path(name) { format!(".{}", storage_name(name)) } else { name.to_owned() }
}

impl Volumes {
    /// Returns the directory or file of the host that has the files of a volume or host path. It may not exist.
    pub(crate) fn host_directory(&self, name: &str) -> Option<PathBuf> {
        if is_host_path(name) { Some(name.into()) } else { self.bound_directory(name) }
    }

    /// Returns the host directory that a named volume binds.
    pub(crate) fn bound_directory(&self, name: &str) -> Option<PathBuf> {
        let dir = Some(self.directory_of(name)).filter(|dir| dir.join(DATA).is_dir())?;
        Record::read(&dir).ok()?.host_directory().map(PathBuf::from)
    }
}
