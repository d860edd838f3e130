//! The key of a manager's database, which goes with it.
//!
//! A node that is no manager any more keeps its data key, in clear. What the disk still has of the removed database is of no use with
//! that: the database has a key of its own beside it, sealed under the data key, and that is overwritten first.

use super::{
    Vault, VaultError,
    vault::{replace, wipe},
};
use std::{fs::OpenOptions, io, path::Path};
use storage::sealed::{DATA_KEY_BYTES, DataKey, SealError, read_private};

/// The key's file in a manager's folder.
const FILE: &str = "db.key";
/// What it is sealed for.
const PURPOSE: &str = "managers' database";

/// The key of the database in a manager's folder. It is made if there is no database yet.
pub(crate) fn database_key(dir: &Path, vault: &Vault) -> Result<DataKey, VaultError> {
    let path = dir.join(FILE);
    match read_private(&path) {
        Ok(sealed) => {
            let key = vault.unseal(PURPOSE, &sealed)?;
            let key = key.and_then(|key| <[u8; DATA_KEY_BYTES]>::try_from(key.as_slice()).ok());
            key.map(DataKey::from_bytes).ok_or(VaultError::Damaged { path })
        }
        Err(SealError::ReadKey { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
            let key = DataKey::generate()?;
            let sealed = vault.seal(PURPOSE, key.expose())?;
            replace(&path, &sealed).map_err(|source| VaultError::Write { path, source })?;
            Ok(key)
        }
        Err(error) => Err(error.into()),
    }
}

/// Makes the database in a manager's folder unreadable for good. It is to be removed then.
pub fn give_database_up(dir: &Path) -> io::Result<()> {
    match OpenOptions::new().write(true).open(dir.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        opened => wipe(opened?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn what_is_left_of_a_removed_database_is_unreadable_with_what_its_node_keeps() {
        let dir = tempfile::tempdir().unwrap();
        let vault = Vault::new(dir.path().join("data.key"));
        let key = database_key(dir.path(), &vault).unwrap();
        assert_ne!(key, vault.open().unwrap());
        assert_eq!(database_key(dir.path(), &vault).unwrap(), key);
        // As the disk has it when the file is removed.
        let left = dir.path().join("left");
        fs::hard_link(dir.path().join(FILE), &left).unwrap();
        give_database_up(dir.path()).unwrap();
        assert!(fs::read(&left).unwrap().iter().all(|byte| *byte == 0));
    }
}
