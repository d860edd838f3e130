//! The engine ID, from which the names of a node's cgroups, links and nftables tables derive.
//!
//! It is the node ID, unless the node has standalone containers or local networks that are older than its membership. Only
//! then, and outside a cluster, is it stored. The file therefore also marks a task store as valid without a membership.

use super::{IdentityError, replace_file};
use proto::model::NodeId;
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

/// The file that stores the engine ID.
#[derive(Clone)]
pub(crate) struct EngineIdFile {
    dir: PathBuf,
    path: PathBuf,
}

impl EngineIdFile {
    /// Returns the file of a data directory. It need not exist.
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { dir: data_dir.to_owned(), path: data_dir.join("engine-id") }
    }

    /// Whether the file may exist: `false` lets the task store be deleted, so an I/O error counts as `true`.
    pub(crate) fn exists(&self) -> bool {
        self.path.try_exists().unwrap_or(true)
    }

    /// Returns the ID, if one is stored.
    pub(crate) fn read(&self) -> Result<Option<NodeId>, IdentityError> {
        let bytes = match fs::read(&self.path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(IdentityError::Read { path: self.path.clone(), source }),
        };
        let id = String::from_utf8_lossy(&bytes).trim().parse::<NodeId>();
        id.map(Some).map_err(|_| IdentityError::EngineId { path: self.path.clone() })
    }

    /// Stores the ID durably, unless it is stored already.
    pub(crate) fn write(&self, id: NodeId) -> Result<(), IdentityError> {
        if self.read().is_ok_and(|stored| stored == Some(id)) {
            return Ok(());
        }
        replace_file(&self.dir, &self.path, format!("{id}\n").as_bytes())
            .map_err(|source| IdentityError::Write { path: self.path.clone(), source })
    }

    /// Removes the file durably, if it exists.
    pub(crate) fn remove(&self) -> Result<(), IdentityError> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed
                .and_then(|()| File::open(&self.dir)?.sync_all())
                .map_err(|source| IdentityError::Write { path: self.path.clone(), source }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_is_read_back_and_a_corrupt_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let (file, id) = (EngineIdFile::new(dir.path()), NodeId::from_bits(7));
        assert_eq!(file.read().unwrap(), None);
        fs::write(dir.path().join("engine-id"), b"\xff").unwrap();
        assert!(file.read().unwrap_err().to_string().contains("engine-id` is corrupt"));
        file.write(id).unwrap();
        assert_eq!(file.read().unwrap(), Some(id));
        file.remove().unwrap();
        assert!(!file.exists());
    }
}
