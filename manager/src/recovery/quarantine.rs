//! Detects that a manager failed to start because its database is corrupt, and moves that database aside.
//!
//! The copy stays in the manager's directory, next to its key, so that a demoted node keeps no cluster secrets.

use super::{DATABASE, start_error::StartError};
use manager_store::raft::RaftStoreError;
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};
use storage::sealed::SealError;

/// Bounds the space that copies take on a failing disk.
const COPIES_MAX: u32 = 3;

/// A corrupt manager database.
#[derive(Debug, thiserror::Error)]
#[error("the manager's database in `{}` is corrupt ({cause})", .manager_dir.join(DATABASE).display())]
pub struct CorruptDatabase {
    manager_dir: PathBuf,
    cause: String,
}

/// A failure to move a corrupt database aside.
#[derive(Debug, thiserror::Error)]
pub enum QuarantineError {
    /// The limit on copies is reached.
    #[error(
        "`{0}` already has {COPIES_MAX} corrupt databases: check the disk, then remove a `{DATABASE}.corrupt-N` directory"
    )]
    TooMany(PathBuf),
    /// The rename or its sync failed.
    #[error("cannot move it to `{path}`; check that the file system is writable and not full")]
    Move {
        /// The destination.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

impl CorruptDatabase {
    /// Returns `None` unless `error` proves corruption. A record that cannot be decrypted or decoded does not: another
    /// key or a newer version may read it.
    pub fn detect(manager_dir: PathBuf, error: &StartError) -> Option<Self> {
        let cause = match error {
            StartError::Disk(disk)
            | StartError::Seal(SealError::Disk(disk))
            | StartError::Log(RaftStoreError::Disk(disk)) => disk.corruption()?,
            StartError::Seal(SealError::BadFormat) => "its encryption format record is truncated".to_owned(),
            StartError::Log(RaftStoreError::Damaged { what }) => format!("{what} is invalid"),
            _ => return None,
        };
        Some(Self { manager_dir, cause })
    }

    /// Durably renames the database and returns its new path. The node must never use its Raft ID again.
    pub fn move_aside(&self) -> Result<PathBuf, QuarantineError> {
        let dir: &Path = &self.manager_dir;
        let path = (1..=COPIES_MAX)
            .map(|number| dir.join(format!("{DATABASE}.corrupt-{number}")))
            .find(|path| !path.exists())
            .ok_or_else(|| QuarantineError::TooMany(dir.to_owned()))?;
        match fs::rename(dir.join(DATABASE), &path).and_then(|()| File::open(dir)?.sync_all()) {
            Ok(()) => Ok(path),
            Err(source) => Err(QuarantineError::Move { path, source }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::disk::{DiskError, EngineError};

    fn damaged(source: EngineError) -> StartError {
        StartError::Disk(DiskError::Damaged { path: PathBuf::new(), source })
    }

    #[test]
    fn only_damaged_contents_count_as_corruption() {
        let path = PathBuf::new;
        let os_error = |kind: io::ErrorKind| EngineError::Io(kind.into());
        for error in [
            damaged(EngineError::Panic("tried to serialize Uninitialized".to_owned())),
            damaged(EngineError::Forgotten),
            damaged(os_error(io::ErrorKind::NotFound)),
            StartError::Log(RaftStoreError::Damaged { what: "a log entry" }),
        ] {
            assert!(CorruptDatabase::detect(path(), &error).is_some(), "{error:?}");
        }
        for error in [
            StartError::Disk(DiskError::Full { path: path(), source: os_error(io::ErrorKind::StorageFull) }),
            StartError::Disk(DiskError::InUse { path: path() }),
            StartError::Disk(DiskError::Newer { path: path(), found: 3, known: 2 }),
            StartError::Seal(SealError::WrongKey),
            StartError::Seal(SealError::Newer { found: 2, known: 1 }),
            StartError::Log(DiskError::Tampered { table: "raft-log", key: String::new() }.into()),
            damaged(os_error(io::ErrorKind::ReadOnlyFilesystem)),
            damaged(EngineError::Panic(format!("an `Err` value: {:?}", io::Error::from_raw_os_error(28)))),
        ] {
            assert!(CorruptDatabase::detect(path(), &error).is_none(), "{error:?}");
        }
    }

    #[test]
    fn no_copy_is_overwritten_and_their_number_is_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let corrupt =
            CorruptDatabase::detect(dir.path().to_owned(), &damaged(EngineError::Forgotten)).unwrap();
        let move_aside = |number: u32| {
            fs::create_dir_all(dir.path().join(format!("db/{number}"))).unwrap();
            corrupt.move_aside()
        };
        let copies = [1, 2, 3].map(|number| move_aside(number).unwrap().join(number.to_string()));
        assert!(matches!(move_aside(4), Err(QuarantineError::TooMany(_))));
        assert!(copies.iter().all(|copy| copy.exists()) && dir.path().join("db/4").exists());
    }
}
