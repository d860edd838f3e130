//! Copies a volume to or from the device, and switches to the copy.

use super::{
    Error, Store,
    links::{record_host_path, remove_content_records},
    optional, users,
};
use crate::storage::{
    disks::read_disk,
    volumes::{
        DATA, DELIVERY, PROJECT, VolumeStepError,
        copies::{
            MIRROR_STATE, create_dir, initialize, labels_with_owner, rename_durably, single_file, sync_entry,
        },
        link, local, locked,
        record::Record,
        sync, unwritten,
    },
};
use replication_core::messages::Location;
use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use worker_core::disk::spare_bytes;
use worker_files::{
    TreeUsage,
    mirror::{Mirror, MirrorError, Pass},
    remove_tree, tree_usage,
};

const BYTES_PER_INODE: u64 = 8 << 10;
/// The space that a copy leaves to the volumes that are already on the device.
const RESERVE: TreeUsage = TreeUsage { bytes: 64 << 20, files: 1024 };
/// A longer live pass is repeated, because the changes during it would prolong the stop.
const SHORT_PASS: Duration = Duration::from_secs(2);

/// The copy of a volume in a staging directory.
pub(super) struct StagedCopy {
    name: String,
    pub to: Location,
    staging: PathBuf,
    size: TreeUsage,
    /// `None` while it waits for space.
    mirror: Option<Mirror>,
}

impl StagedCopy {
    /// Measures a volume, and removes the remains of earlier attempts.
    pub(super) fn begin(store: &Store, name: &str, to: Location) -> Result<Self, Error> {
        let (dir, staging) = (store.volumes.directory_of(name), store.staging(name, to));
        create_dir(&dir, 0o711)?;
        // From now on, starting containers find the lock file.
        let lock = locked(&dir)?;
        let source = source(store, name, to)?;
        drop(lock);
        if to == Location::Device {
            remove_tree(&store.on_device(name))?;
        }
        remove_tree(&staging)?;
        create_dir(&store.staging_root(to), 0o700)?;
        let data = if source.is_file() {
            TreeUsage { bytes: fs::metadata(&source)?.len(), files: 1 }
        } else {
            tree_usage(&source)?
        };
        let versions = tree_usage(&link::content_dir(&dir).join(PROJECT))?;
        let size = TreeUsage { bytes: data.bytes + versions.bytes, files: data.files + versions.files };
        Ok(Self { name: name.to_owned(), to, staging, size, mirror: None })
    }

    /// Returns the free space that the device must have before the copy begins, or 0 if it has that.
    pub(super) fn awaited_bytes(&self, store: &Store) -> io::Result<u64> {
        Ok(needed_bytes(self.size, free_space(&store.mount())?))
    }

    /// Copies while containers write. Returns the space on the device that it is waiting for, or 0 once it is complete.
    pub(super) fn update(&mut self, store: &Store) -> Result<u64, Error> {
        if self.mirror.is_none() {
            if self.to == Location::Device {
                let needed = self.awaited_bytes(store)?;
                if needed > 0 {
                    return Ok(needed);
                }
            } else if spare_bytes(read_disk(&store.staging_root(self.to))?) <= self.size.bytes {
                return Err(Error::Full);
            }
        }
        let source = source(store, &self.name, self.to)?;
        self.check_unused(store, &source, true)?;
        let began = Instant::now();
        let mut passed = self.pass(&source, true);
        if passed.is_ok() && began.elapsed() > SHORT_PASS {
            passed = self.pass(&source, true);
        }
        if self.to == Location::Device && matches!(passed, Err(Error::Full)) {
            // The volume has grown, or its file system compresses it.
            let copied = tree_usage(&self.staging)?;
            self.size.bytes = self.size.bytes.max(copied.bytes + copied.bytes / 2);
            self.size.files = self.size.files.max(copied.files + copied.files / 2);
            self.mirror = None;
            remove_tree(&self.staging)?;
            return Ok(self.awaited_bytes(store)?.max(1));
        }
        passed?;
        sync(&self.staging)?;
        self.check_unused(store, &source, true).map(|()| 0)
    }

    /// Makes the copy exact, and then the volume's data. The old data stays.
    pub(super) fn switch(mut self, store: &Store) -> Result<(), Error> {
        let dir = store.volumes.directory_of(&self.name);
        // A starting container shares this lock until its mounts are visible.
        let _lock = locked(&dir)?;
        let (source, contents) = (source(store, &self.name, self.to)?, link::content_dir(&dir));
        self.check_unused(store, &source, false)?;
        local::finish(&contents)?;
        self.pass(&source, false)?;
        remove_tree(&self.staging.join(MIRROR_STATE))?;
        for entry in [PROJECT, DELIVERY] {
            if contents.join(entry).try_exists()? {
                self.run(&mut Mirror::default(), &contents.join(entry), entry, false)?;
                remove_tree(&self.staging.join(MIRROR_STATE))?;
            }
        }
        optional(fs::copy(contents.join(unwritten::FILE), self.staging.join(unwritten::FILE)))?;
        Record { labels: labels_with_owner(&dir)?, ..Record::default() }.write(&self.staging)?;
        sync(&self.staging)?;
        // Other container engines do not take the lock.
        self.check_unused(store, &source, false)?;
        if self.to == Location::Device {
            self.enter(store, &dir)?;
        } else {
            self.leave(&dir)?;
        }
        Ok(sync_entry(&dir.join(DATA))?)
    }

    fn enter(&self, store: &Store, dir: &Path) -> Result<(), Error> {
        let (name, data) = (self.name.as_str(), dir.join(DATA));
        rename_durably(&self.staging, &store.on_device(name))?;
        record_host_path(dir, name)?;
        if !data.try_exists()? {
            initialize(dir, labels_with_owner(dir)?)?;
            return Ok(symlink(store.link_target(name), &data)?);
        }
        let old = store.staging(name, Location::Directory);
        remove_tree(&old)?;
        create_dir(&old, 0o700)?;
        let new = old.join(DATA);
        symlink(store.link_target(name), &new)?;
        sync_entry(&new)?;
        Ok(link::exchange(&new, &data)?)
    }

    fn leave(&self, dir: &Path) -> io::Result<()> {
        // Nothing reads these while the link exists.
        remove_content_records(dir)?;
        for entry in [PROJECT, DELIVERY, unwritten::FILE] {
            optional(rename_durably(&self.staging.join(entry), &dir.join(entry)))?;
        }
        link::exchange(&self.staging.join(DATA), &dir.join(DATA))
    }

    fn pass(&mut self, source: &Path, is_live: bool) -> Result<(), Error> {
        create_dir(&self.staging, 0o711)?;
        let mut mirror = self.mirror.take().unwrap_or_default();
        if source.is_file() {
            single_file::wrap(source, &self.staging.join(DATA))?;
        } else {
            self.run(&mut mirror, source, DATA, is_live)?;
        }
        self.mirror = Some(mirror);
        Ok(())
    }

    /// Mirrors a directory to an entry of the staging directory, and stops before the disk is full.
    fn run(&self, mirror: &mut Mirror, source: &Path, entry: &str, is_live: bool) -> Result<(), Error> {
        let is_full = || {
            if self.to == Location::Device {
                free_space(&self.staging)
                    .is_ok_and(|free| free.bytes < RESERVE.bytes || free.files < RESERVE.files)
            } else {
                read_disk(&self.staging).is_ok_and(|disk| spare_bytes(disk) == 0)
            }
        };
        let pass = Pass { is_live, deadline: None, is_cancelled: &is_full, progress: &|_| {} };
        match mirror.pass(source, &self.staging.join(entry), &self.staging.join(MIRROR_STATE), &pass) {
            Ok(_) => Ok(()),
            Err(MirrorError::Cancelled) => Err(Error::Full),
            Err(error) => Err(error.into()),
        }
    }

    /// Fails if a container has the volume mounted. With `allows_tasks`, only those count that the leader will not stop.
    fn check_unused(&self, store: &Store, source: &Path, allows_tasks: bool) -> Result<(), Error> {
        // The parent includes earlier versions of project files.
        let parent = source.parent().filter(|_| store.volumes.host_directory(&self.name).is_none());
        let users = users::find(parent.unwrap_or(source), &store.containers)?;
        let user = users.into_iter().filter(|user| user.is_standalone || !allows_tasks).min();
        user.map_or(Ok(()), |user| Err(Error::InUse(user.name)))
    }
}

/// Returns the directory or file that containers use, and fails unless it can be moved to `to`.
fn source(store: &Store, name: &str, to: Location) -> Result<PathBuf, Error> {
    match store.classify(name)? {
        Some(location) if location == to => return Err(Error::Interrupted),
        Some(Location::Device) => return Ok(store.on_device(name).join(DATA)),
        Some(_) => {}
        None if to != Location::Device || !store.is_on_host(name)? => return Err(Error::Interrupted),
        None if store.volumes.host_directory(name).is_none() => return Err(Error::Nested),
        None => {}
    }
    store.copies.replaceable_dir(name)?;
    store.volumes.check_directory(name).map_err(|error| VolumeStepError::Directory(error.into()))?;
    Ok(store.copies.locate(name)?)
}

fn free_space(dir: &Path) -> io::Result<TreeUsage> {
    read_disk(dir).map(|disk| TreeUsage { bytes: disk.bytes.available, files: disk.files.available })
}

/// Returns the free bytes that a device must have for a copy, or 0 if it fits. More inodes come only with more space.
fn needed_bytes(size: TreeUsage, free: TreeUsage) -> u64 {
    let lacking = |size: u64, reserve: u64, free: u64| (size + size / 16 + 2 * reserve).saturating_sub(free);
    let growth = lacking(size.bytes, RESERVE.bytes, free.bytes)
        .max(lacking(size.files, RESERVE.files, free.files) * BYTES_PER_INODE);
    if growth == 0 { 0 } else { free.bytes + growth }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_waits_for_both_space_and_inodes() {
        let free = TreeUsage { bytes: 1000 << 20, files: 2048 + 1700 };
        let needed = |mib: u64, files| needed_bytes(TreeUsage { bytes: mib << 20, files }, free);
        assert_eq!(needed(800, 1600), 0);
        assert_eq!(needed(1600, 1), 1828 << 20);
        assert_eq!(needed(1, 3200), free.bytes + 1700 * BYTES_PER_INODE);
    }
}
