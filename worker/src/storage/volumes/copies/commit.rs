//! Replaces and retires the data of volumes, by renaming only.
//!
//! A commit has three durable steps:
//!
//! 1. Write the volume's [`CommitMark`].
//! 2. Rename its `_data` into the volume that keeps it.
//! 3. Rename the staged data to `_data`. This is the commit point.
//!
//! A mark whose staged data still exists therefore belongs to an interrupted commit, which is rolled back. Any other mark proves
//! that its operation has committed, even after the operation's files are discarded.

use super::{
    Result, VolumeCopies, VolumeStepError, create_dir, disk_error, entries, in_place::Overwritten,
    labels_with_owner, remove_durably, rename_durably, staging::COMPLETE, sync_entry,
};
use crate::storage::volumes::{
    DATA, PROJECT, REMOVING, Volumes, host_directories::directory_name, import_mark::ImportMark, link, local,
    locked, put_back, record::Record, removal_mark, remove_copies, report::is_missing, retired,
    standalone_mark,
};
use proto::{
    error_chain::Chain,
    model::{host_path::is_host_path, mount_options::ANONYMOUS_LABEL},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self},
    path::{Path, PathBuf},
};
use tracing::error;
use worker_files::remove_tree;

const MARK: &str = "commit.json";

/// Fails if a container has the volume mounted, or is about to mount it.
pub(super) type CheckUnused<'a> = &'a dyn Fn() -> Result<()>;

/// The last commit to a volume. This is a stored format.
#[derive(Serialize, Deserialize)]
pub(super) struct CommitMark {
    pub operation: String,
    /// The volume that receives the replaced data, if there is any.
    pub kept_as: Option<String>,
    /// The host directory that the commit overwrites, if it renames nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overwritten: Option<Overwritten>,
}

impl CommitMark {
    fn read(dir: &Path) -> io::Result<Option<Self>> {
        match fs::read(dir.join(MARK)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            bytes => Ok(Some(serde_json::from_slice(&bytes?)?)),
        }
    }

    pub fn write(&self, dir: &Path) -> io::Result<()> {
        proto::whole_file::write(&dir.join(MARK), &serde_json::to_vec(self)?)
    }
}

impl VolumeCopies {
    /// Makes a complete staging directory a volume's data, and returns whether the volume `keep_as` has the replaced data.
    /// An empty volume is kept only with `keeps_empty`. `labels` are for a new volume. Idempotent.
    pub(crate) fn commit(
        &self,
        operation: &str,
        name: &str,
        keep_as: Option<&str>,
        keeps_empty: bool,
        labels: BTreeMap<String, String>,
        check_unused: CheckUnused,
    ) -> Result<bool> {
        let (dir, staging) = (self.replaceable_dir(name)?, self.staging_dir(operation, name)?);
        let (data, failed) = (dir.join(DATA), disk_error(&dir));
        let is_committed = self.is_committed(operation, name)?;
        create_dir(&dir, 0o711)?;
        let _lock = locked(&dir).map_err(failed)?;
        put_back(&dir).map_err(failed)?;
        if !is_committed {
            // A conversion may have held the lock.
            check_plain(&dir, name)?;
            if !staging.join(COMPLETE).exists() || !staging.join(DATA).is_dir() {
                return Err(VolumeStepError::Incomplete(name.to_owned()));
            }
            check_unused()?;
            if keep_as.is_none() && self.volumes.bound_directory(name).is_some() {
                return Err(VolumeStepError::Exists(name.to_owned()));
            }
            self.release_directory(name).map_err(failed)?;
            let is_new = is_missing(&data);
            let prepared = if is_new { initialize(&dir, labels) } else { local::finish(&dir) };
            prepared.map_err(failed)?;
            let kept_as = if is_new || !keeps_empty && local::is_empty(&data).map_err(failed)? {
                None
            } else {
                Some(keep_as.ok_or_else(|| VolumeStepError::Exists(name.to_owned()))?)
            };
            self.swap(operation, name, kept_as, check_unused)?;
            if let Some(created) = kept_as.or(is_new.then_some(name)) {
                self.volumes.emit("create", created, None, Vec::new());
            }
        } else if is_missing(&data) {
            return Err(VolumeStepError::NotFound(name.to_owned()));
        }
        // A service may need the volume before any task mounts it, so a worker must not prune it.
        standalone_mark::clear(&dir).and_then(|()| removal_mark::clear(&dir)).map_err(failed)?;
        sync_entry(&data).and_then(|()| remove_tree(&staging)).map_err(failed)?;
        keep_as.map_or(Ok(false), |kept| Ok(self.dir(kept)?.join(DATA).is_dir()))
    }

    /// Renames a volume, and returns whether the volume `keep_as` exists. The old name then counts as vanished, so that no task
    /// which requires it starts empty. Idempotent.
    pub(crate) fn retire(&self, name: &str, keep_as: &str, check_unused: CheckUnused) -> Result<bool> {
        let (dir, kept) = (self.dir(name)?, self.dir(keep_as)?);
        let (data, failed) = (dir.join(DATA), disk_error(&dir));
        let is_kept = || kept.join(DATA).is_dir();
        if name == keep_as {
            return Err(VolumeStepError::Exists(keep_as.to_owned()));
        }
        if is_missing(&dir) && !is_host_path(name) {
            return Ok(is_kept());
        }
        create_dir(&dir, 0o711)?;
        let _lock = locked(&dir).map_err(failed)?;
        self.volumes.roll_back(name).and_then(|()| put_back(&dir)).map_err(failed)?;
        self.release_directory(name).map_err(failed)?;
        if !is_missing(&data) {
            if is_kept() {
                // This is a newer volume of the same name.
                return Ok(true);
            }
            self.replaceable_dir(name)?;
            check_unused()?;
            local::finish(&dir).and_then(|()| removal_mark::clear(&dir)).map_err(failed)?;
            let _kept_lock = self.prepare_kept(&dir, keep_as)?;
            move_data(&dir, &kept, check_unused)?;
            self.volumes.emit("create", keep_as, None, Vec::new());
            self.volumes.emit("destroy", name, None, Vec::new());
        }
        // Tasks may have written to earlier versions of project files.
        if is_kept() && dir.join(PROJECT).exists() && is_missing(&kept.join(PROJECT)) {
            rename_durably(&dir.join(PROJECT), &kept.join(PROJECT)).map_err(failed)?;
        }
        self.remove_capture(name)?;
        self.end_transfers(name)?;
        clear(&dir)
            .and_then(|()| Record::remove(&dir))
            .and_then(|()| removal_mark::clear(&dir))
            .map_err(failed)?;
        Ok(is_kept())
    }

    /// Records that a volume's host directory, if it has one, no longer has its data. The directory itself stays as it is.
    fn release_directory(&self, name: &str) -> io::Result<()> {
        if is_host_path(name) {
            self.volumes.retire_path(name)
        } else if self.volumes.bound_directory(name).is_some() {
            let placeholder = self.volumes.directory_of(name).join(DATA);
            fs::remove_dir(&placeholder).and_then(|()| sync_entry(&placeholder))
        } else {
            Ok(())
        }
    }

    /// Returns whether an operation has committed a volume, after rolling back an interrupted commit.
    pub(super) fn is_committed(&self, operation: &str, name: &str) -> Result<bool> {
        let dir = self.dir(name)?;
        self.volumes.recover_commit(name)?;
        let mark = CommitMark::read(&dir).map_err(disk_error(&dir))?;
        Ok(mark.is_some_and(|mark| mark.operation == operation))
    }

    /// Like [`Self::local_dir`], but also fails if the volume's data cannot be renamed into another volume.
    pub(in crate::storage::volumes) fn replaceable_dir(&self, name: &str) -> Result<PathBuf> {
        check_plain(&self.dir(name)?, name)?;
        let dir = self.local_dir(name)?;
        if local::leaves_mount(&self.volumes.named, &Path::new(&directory_name(name)).join(DATA)) {
            return Err(VolumeStepError::Relocated(name.to_owned()));
        }
        Ok(dir)
    }

    /// Runs the three steps of a commit. The caller holds the volume's lock.
    fn swap(
        &self,
        operation: &str,
        name: &str,
        kept_as: Option<&str>,
        check_unused: CheckUnused,
    ) -> Result<()> {
        let (dir, staged) = (self.dir(name)?, self.staging_dir(operation, name)?.join(DATA));
        let failed = disk_error(&dir);
        let _kept_lock = kept_as.map(|kept| self.prepare_kept(&dir, kept)).transpose()?;
        let mark = CommitMark {
            operation: operation.to_owned(),
            kept_as: kept_as.map(str::to_owned),
            overwritten: None,
        };
        mark.write(&dir).map_err(failed)?;
        let swapped = kept_as
            .map_or(Ok(()), |kept| move_data(&dir, &self.volumes.named.join(kept), check_unused))
            .and_then(|()| rename_durably(&staged, &dir.join(DATA)).map_err(failed));
        if swapped.is_err() {
            self.volumes.roll_back(name).map_err(failed)?;
        }
        swapped
    }

    /// Creates and locks the volume that receives the data of the one in `from`. It is invisible until it has that data.
    pub(super) fn prepare_kept(&self, from: &Path, name: &str) -> Result<File> {
        let dir = self.dir(name)?;
        let (failed, exists) = (disk_error(&dir), VolumeStepError::Exists(name.to_owned()));
        if dir == from {
            return Err(exists);
        }
        create_dir(&dir, 0o711)?;
        let lock = locked(&dir).map_err(failed)?;
        put_back(&dir).map_err(failed)?;
        if !is_missing(&dir.join(DATA)) {
            return Err(exists);
        }
        initialize(&dir, labels_with_owner(from).map_err(disk_error(from))?).map_err(failed)?;
        retired::mark(&dir, name).map_err(failed)?;
        if standalone_mark::is_set(from) {
            standalone_mark::set(&dir).map_err(failed)?;
        }
        Ok(lock)
    }
}

impl Volumes {
    /// Rolls back the commits that a crash interrupted, before a container can find their volumes missing.
    pub(crate) fn recover_commits(&self) {
        let root = self.staging_root();
        for name in entries(&root).iter().flat_map(|operation| entries(&root.join(operation))) {
            if let Err(error) = self.recover_commit(&name) {
                error!(volume = name, error = %Chain(&error), "cannot roll back an interrupted restore or move");
            }
        }
    }

    /// Rolls back a volume's commit, if that was interrupted.
    pub(super) fn recover_commit(&self, name: &str) -> Result<()> {
        let dir = self.directory_of(name);
        if is_missing(&dir.join(MARK)) {
            return Ok(());
        }
        let _lock = locked(&dir).map_err(disk_error(&dir))?;
        self.roll_back(name).map_err(disk_error(&dir))
    }

    /// Returns whether a host path is in a directory that a commit has partly overwritten.
    pub(in crate::storage::volumes) fn has_interrupted_overwrite(&self, path: &Path) -> bool {
        let (root, path) = (self.staging_root(), path.canonicalize().unwrap_or_default());
        let names = entries(&root).into_iter().flat_map(|operation| entries(&root.join(operation)));
        names
            .filter_map(|name| self.interrupted_commit(&name).ok()??.overwritten)
            .any(|it| path.starts_with(it.path))
    }

    fn interrupted_commit(&self, name: &str) -> io::Result<Option<CommitMark>> {
        let Some(mark) = CommitMark::read(&self.directory_of(name))? else { return Ok(None) };
        let staged = self.staging_root().join(&mark.operation).join(directory_name(name)).join(DATA);
        Ok(staged.try_exists()?.then_some(mark))
    }

    /// Like [`Self::recover_commit`], for a caller that holds the volume's lock.
    pub(super) fn roll_back(&self, name: &str) -> io::Result<()> {
        let dir = self.directory_of(name);
        let Some(mark) = self.interrupted_commit(name)? else { return Ok(()) };
        if let (Some(overwritten), Some(kept)) = (&mark.overwritten, &mark.kept_as) {
            let kept = self.named.join(kept).join(DATA);
            overwritten.fill(&kept, &mark.operation).map_err(io::Error::other)?;
            return remove_durably(&dir.join(MARK)).and_then(|()| remove_tree(&kept));
        }
        if let Some(kept) = mark.kept_as.map(|kept| self.named.join(kept).join(DATA))
            && is_missing(&dir.join(DATA))
            && !is_missing(&kept)
        {
            rename_durably(&kept, &dir.join(DATA))?;
        }
        remove_durably(&dir.join(MARK))
    }
}

/// Fails for a replicated volume.
fn check_plain(dir: &Path, name: &str) -> Result<()> {
    if link::is_link(&dir.join(DATA)) { Err(VolumeStepError::Replicated(name.to_owned())) } else { Ok(()) }
}

/// Renames the data of one locked volume into another.
fn move_data(from: &Path, to: &Path, check_unused: CheckUnused) -> Result<()> {
    let (data, kept, failed) = (from.join(DATA), to.join(DATA), disk_error(from));
    rename_durably(&data, &kept).map_err(failed)?;
    // Containers mount an existing `_data` without the lock. A later one now waits for it, and this finds an earlier one.
    let unused = check_unused();
    if unused.is_err() {
        rename_durably(&kept, &data).map_err(failed)?;
    }
    unused
}

/// Durably prepares a directory without `_data` to become a new volume.
pub(in crate::storage::volumes) fn initialize(
    dir: &Path,
    mut labels: BTreeMap<String, String>,
) -> io::Result<()> {
    // A plain `volume prune` would remove it.
    labels.remove(ANONYMOUS_LABEL);
    clear(dir)?;
    Record { labels, ..Record::default() }.replace(dir)?;
    File::open(dir)?.sync_all().and_then(|()| sync_entry(dir))
}

/// Removes the remains of an earlier volume from a directory without `_data`.
pub(in crate::storage::volumes) fn clear(dir: &Path) -> io::Result<()> {
    link::remove(&dir.join(REMOVING)).and_then(|()| remove_copies(dir))?;
    ImportMark::remove(dir).and_then(|()| standalone_mark::clear(dir))
}
