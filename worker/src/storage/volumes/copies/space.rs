//! Keeps copies from filling the disk that running containers write to.

use super::{Result, VolumeCopies, VolumeStepError, create_dir, disk_error};
use crate::storage::disks::read_disk;
use nix::sys::statfs::{BTRFS_SUPER_MAGIC, FsType, statfs};
use std::{fs, os::unix::fs::MetadataExt, path::Path};
use worker_core::disk::{Disk, capture_bytes, spare_bytes};

/// `nix` does not define it for musl.
const XFS_SUPER_MAGIC: FsType = FsType(0x5846_5342);

impl VolumeCopies {
    /// Returns the bytes that staging directories and dumps may still use.
    pub fn free_bytes(&self) -> Result<u64> {
        create_dir(&self.volumes.named, 0o711)?;
        free_bytes(&self.volumes.named)
    }

    /// Reads the file system of the volumes.
    pub fn disk(&self) -> Result<Disk> {
        create_dir(&self.volumes.named, 0o711)?;
        read_disk(&self.volumes.named).map_err(disk_error(&self.volumes.named))
    }

    /// Reads the file system of a directory, if that exists and is not on the one of the volumes.
    pub fn other_disk(&self, dir: &Path) -> Result<Option<Disk>> {
        let is_other = device(dir).is_some() && device(dir) != device(&self.volumes.named);
        is_other.then(|| read_disk(dir)).transpose().map_err(disk_error(dir))
    }

    /// Fails unless a volume's staging directory or dump may grow by more than `bytes`.
    pub fn check_space(&self, name: &str, bytes: u64) -> Result<()> {
        if free_bytes(&self.volumes.named)? > bytes {
            Ok(())
        } else {
            Err(VolumeStepError::Full(name.to_owned()))
        }
    }
}

/// Returns the free bytes of a directory's file system, less the reserve.
pub(super) fn free_bytes(dir: &Path) -> Result<u64> {
    read_disk(dir).map(spare_bytes).map_err(disk_error(dir))
}

/// Returns the bytes that a capture in a directory may still use.
pub(super) fn capture_room(dir: &Path) -> Result<u64> {
    read_disk(dir).map(capture_bytes).map_err(disk_error(dir))
}

/// Whether a directory's file system has only the space left that captures leave to applications.
pub(super) fn is_full(dir: &Path) -> bool {
    matches!(capture_room(dir), Ok(0))
}

/// Whether a copy in a directory may share the blocks of its source.
pub(super) fn may_reflink(source: &Path, dir: &Path) -> bool {
    device(source) == device(dir)
        && statfs(dir)
            .is_ok_and(|found| [XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC].contains(&found.filesystem_type()))
}

fn device(path: &Path) -> Option<u64> {
    fs::metadata(path).map(|found| found.dev()).ok()
}
