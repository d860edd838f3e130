//! What images must leave free on their disk, whatever arrives: bytes, and inodes.

use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use super::fs::FsError;

/// The most that is kept free, in bytes: enough for logs and databases of a large disk to go on while somebody acts.
const MOST_KEPT: u64 = 1 << 30;
/// The same in inodes.
const MOST_INODES_KEPT: u64 = 100_000;
/// The part of smaller disks that is kept free.
const PART_KEPT: u64 = 50;

/// Tracks writes to a file system, and rejects those that would use its reserve.
#[derive(Debug)]
pub struct Room {
    folder: PathBuf,
    /// What may be written before the disk is looked at again, in bytes.
    unchecked: u64,
    /// What may be made until then.
    unchecked_inodes: u64,
}

impl Room {
    /// Tracks the file system of a directory.
    pub fn on(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), unchecked: 0, unchecked_inodes: 0 }
    }

    /// Accounts for bytes and inodes that are about to be used.
    pub fn take(&mut self, bytes: u64, inodes: u64) -> Result<(), FsError> {
        if bytes <= self.unchecked && inodes <= self.unchecked_inodes {
            self.unchecked -= bytes;
            self.unchecked_inodes -= inodes;
            return Ok(());
        }
        let found = statvfs(&self.folder).map_err(FsError::at("check the free space of", &self.folder))?;
        let block = found.fragment_size();
        let kept_bytes = kept(found.blocks() * block, MOST_KEPT);
        self.unchecked = self.check("bytes", found.blocks_available() * block, kept_bytes, bytes)?;
        // Some file systems make inodes as they are needed, and tell of none.
        self.unchecked_inodes = match found.files() {
            0 => u64::MAX,
            all => self.check("inodes", found.files_available(), kept(all, MOST_INODES_KEPT), inodes)?,
        };
        Ok(())
    }

    /// Refuses what would leave less than is kept, and says how much may come before the next look.
    fn check(&self, unit: &'static str, available: u64, kept: u64, wanted: u64) -> Result<u64, FsError> {
        if available < kept.saturating_add(wanted) {
            return Err(FsError::Kept { path: self.folder.clone(), available, kept, unit });
        }
        // Others write too, so that what is kept is never gone between two looks.
        Ok(kept / 4)
    }
}

/// How much of a disk of this size is kept free.
fn kept(size: u64, most: u64) -> u64 {
    (size / PART_KEPT).min(most)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fiftieth_is_kept_and_a_gibibyte_at_most() {
        let kept = |size| kept(size, MOST_KEPT);
        assert_eq!([100, 10 << 30, 4 << 40].map(kept), [2, (10 << 30) / 50, 1 << 30]);
    }

    #[test]
    fn what_does_not_fit_is_refused_with_what_is_free() {
        let folder = tempfile::tempdir().unwrap();
        let mut room = Room::on(folder.path());
        room.take(1, 1).unwrap();
        let refused = room.take(u64::MAX, 0).unwrap_err().to_string();
        assert!(refused.contains("are reserved") && refused.contains("remove unused images"), "{refused}");
    }
}
