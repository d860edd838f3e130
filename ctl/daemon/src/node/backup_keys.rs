//! This node's copies of backup keys, which it has as a manager or as the holder of the state's backups.

use super::{Node, NodeError};
use manager::recovery::backup::{KeyFiles, StoredKey};
use proto::model::{ClusterId, Role};
use std::io;
use worker_files::remove_tree;

impl Node {
    pub(super) fn backup_keys(&self) -> KeyFiles {
        KeyFiles { directory: self.config.backup_key_dir(), vault: self.vault.clone() }
    }

    /// Returns the key of a cluster's backups. Blocking, like the other functions.
    pub(crate) fn backup_key(&self, cluster: ClusterId) -> Result<Option<StoredKey>, NodeError> {
        self.backup_keys().read(cluster).map_err(|error| self.key_error(&error))
    }

    /// Records that this node holds the backups of its cluster's state, with their key, or with `None` that it no longer does.
    pub(crate) fn hold_backup_key(&self, key: Option<String>) -> Result<(), NodeError> {
        let membership = self.membership()?.ok_or(NodeError::Inactive)?;
        let (files, cluster) = (self.backup_keys(), membership.cluster);
        match key {
            // It may have been promoted meanwhile.
            _ if membership.role == Role::Manager => Ok(()),
            Some(key) => files.write(cluster, &StoredKey { key: key.into(), holder: Some(membership.node) }),
            None => files.erase(cluster),
        }
        .map_err(|error| self.key_error(&error))
    }

    /// Erases the key and the copies of the state, if this node is the holder.
    pub(super) fn stop_holding(&self, cluster: ClusterId) -> Result<(), NodeError> {
        if self.backup_key(cluster)?.is_none_or(|stored| stored.holder.is_none()) {
            return Ok(());
        }
        let erased = self
            .backup_keys()
            .erase(cluster)
            .and_then(|()| remove_tree(&self.config.repository_dir().join("cluster")));
        erased.map_err(|error| self.key_error(&error))
    }

    /// Erases the key that a worker had as a manager.
    pub(super) fn erase_manager_key(&self, cluster: ClusterId) -> Result<(), NodeError> {
        if self.backup_key(cluster)?.is_some_and(|stored| stored.holder.is_some()) {
            return Ok(());
        }
        self.backup_keys().erase(cluster).map_err(|error| self.key_error(&error))
    }

    fn key_error(&self, error: &io::Error) -> NodeError {
        let directory = self.config.backup_key_dir();
        NodeError::Needed(format!("cannot access the backup key in {}: {error}", directory.display()))
    }
}
