//! The backup keys on a node's disk, one file for each cluster. They are sealed with the data key, and so under autolock.

use super::BackupKey;
use crate::recovery::autolock::{Vault, replace, wipe};
use proto::model::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
};
use zeroize::Zeroizing;

const PURPOSE: &str = "backup key";

/// The content of a file. This is a stored format.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredKey {
    /// The key as users have it. It is empty on a holder under autolock, because no worker is ever locked.
    pub key: Zeroizing<String>,
    /// The node's own ID, if it has the key as the holder of the state's backups, and not as a manager.
    pub holder: Option<NodeId>,
}

impl StoredKey {
    /// Returns the record of a manager.
    pub fn of_manager(key: &BackupKey) -> Self {
        Self { key: key.to_string().into(), holder: None }
    }
}

/// The directory of the keys. All functions block.
#[derive(Clone)]
pub struct KeyFiles {
    /// It need not exist.
    pub directory: PathBuf,
    /// Seals the files.
    pub vault: Vault,
}

impl KeyFiles {
    /// Returns a cluster's key, unless it is missing or was sealed with a data key that is lost.
    pub fn read(&self, cluster: ClusterId) -> io::Result<Option<StoredKey>> {
        let sealed = match fs::read(self.path(cluster)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            sealed => sealed?,
        };
        let opened = self.vault.unseal(PURPOSE, &sealed).map_err(io::Error::other)?;
        Ok(opened.map(|json| serde_json::from_slice(&json)).transpose()?)
    }

    /// Returns the clusters that have a file.
    pub fn clusters(&self) -> Vec<ClusterId> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
    }

    /// Stores a cluster's key, unless the file has it.
    pub fn write(&self, cluster: ClusterId, key: &StoredKey) -> io::Result<()> {
        if self.read(cluster)?.as_ref() == Some(key) {
            return Ok(());
        }
        let json = Zeroizing::new(serde_json::to_vec(key)?);
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        replace(&self.path(cluster), &self.vault.seal(PURPOSE, &json).map_err(io::Error::other)?)
    }

    /// Overwrites and removes a cluster's key, if there is one.
    pub fn erase(&self, cluster: ClusterId) -> io::Result<()> {
        match File::options().write(true).open(self.path(cluster)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            // Overwriting needs space on some file systems.
            opened => {
                let _ = wipe(opened?);
                fs::remove_file(self.path(cluster))
            }
        }
    }

    fn path(&self, cluster: ClusterId) -> PathBuf {
        self.directory.join(cluster.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recovery::autolock::UnlockKey;

    #[test]
    fn a_key_is_sealed_under_autolock_until_it_is_erased() {
        let dir = tempfile::tempdir().unwrap();
        let started = || KeyFiles {
            directory: dir.path().join("keys"),
            vault: Vault::new(dir.path().join("data.key")),
        };
        let (cluster, key) = (ClusterId::from_bits(7), StoredKey::of_manager(&BackupKey::of_secret("a")));
        let (files, lock) = (started(), UnlockKey::of_secret("b"));
        files.write(cluster, &key).unwrap();
        files.vault.keep(Some(&lock), (0, 1)).unwrap();

        let files = started();
        assert!(files.read(cluster).is_err());
        files.vault.unlock(&lock).unwrap();
        assert!(files.read(cluster).unwrap() == Some(key) && files.clusters() == [cluster]);
        files.erase(cluster).unwrap();
        assert!(files.read(cluster).unwrap().is_none());
    }
}
