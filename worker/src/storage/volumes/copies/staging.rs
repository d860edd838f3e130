//! Staging directories, which hold an operation's data until it is committed or discarded.

use super::{
    MIRROR_STATE, Result, StepContext, VolumeCopies, VolumeStepError, create_dir, disk_error, entries,
    error::mirror_error, remove_durably, size, sync_entry,
};
use crate::storage::volumes::{DATA, Volumes, host_directories::directory_name, sync};
use proto::error_chain::Chain;
use std::{
    fs::{self, File},
    path::PathBuf,
    time::{Duration, SystemTime},
};
use tracing::warn;
use worker_files::{
    mirror::{Mirror, Pass, Totals},
    remove_tree,
};

const STAGING: &str = ".staging";
pub(super) const COMPLETE: &str = "complete";
/// The time since its last step after which an operation's directory counts as orphaned.
pub(super) const ORPHAN_AGE: Duration = Duration::from_secs(24 * 60 * 60);

impl Volumes {
    pub(super) fn staging_root(&self) -> PathBuf {
        self.named.join(STAGING)
    }

    /// Returns whether an operation has a volume's data in its staging directory.
    pub(in crate::storage::volumes) fn is_staging(&self) -> bool {
        let root = self.staging_root();
        entries(&root).iter().any(|operation| !entries(&root.join(operation)).is_empty())
    }
}

impl VolumeCopies {
    /// Returns an empty directory to restore a volume to, or `None` if the operation has already committed the volume.
    pub fn begin_restore(&self, operation: &str, name: &str) -> Result<Option<PathBuf>> {
        let Some(staging) = self.open_staging(operation, name)? else { return Ok(None) };
        let data = staging.join(DATA);
        remove_tree(&data).map_err(disk_error(&data))?;
        self.check_space(name, 0)?;
        create_dir(&data, 0o700)?;
        Ok(Some(data))
    }

    /// Stages a copy of the unused volume `from` as the data of another.
    pub fn stage_copy(&self, step: &StepContext, from: &str, name: &str) -> Result<()> {
        let source = self.data(from)?;
        let Some(data) = self.begin_restore(&step.operation, name)? else { return Ok(()) };
        let (state, total_bytes) = (data.with_file_name(MIRROR_STATE), size(&source)?);
        let copy = || {
            self.check_space(name, total_bytes)?;
            remove_tree(&state).map_err(disk_error(&state))?;
            let is_cancelled = || step.cancel.is_cancelled();
            let progress = |totals: Totals| (step.progress)(totals.size_bytes, total_bytes);
            let pass =
                Pass { is_live: false, deadline: None, is_cancelled: &is_cancelled, progress: &progress };
            Mirror::default()
                .pass(&source, &data, &state, &pass)
                .map_err(|error| mirror_error(from, error))?;
            sync(&data).map_err(disk_error(&data))?;
            self.complete_staging(&step.operation, name)
        };
        copy().inspect_err(|_| self.abort_staging(&step.operation, name))
    }

    /// Allows the commit of a staging directory whose data is consistent and synced.
    pub fn complete_staging(&self, operation: &str, name: &str) -> Result<()> {
        let mark = self.staging_dir(operation, name)?.join(COMPLETE);
        File::create(&mark).and_then(|_| sync_entry(&mark)).map_err(disk_error(&mark))
    }

    /// Frees the space of a failed restore, transfer or dump, and only logs a failure.
    pub fn abort_staging(&self, operation: &str, name: &str) {
        if let Err(error) = self.remove_staging(operation, name) {
            warn!(operation, volume = name, error = %Chain(&error), "cannot remove a staging directory");
        }
    }

    /// Removes an operation's staging directories and dumps. Idempotent.
    pub fn discard(&self, operation: &str) -> Result<()> {
        self.mirrors().senders.retain(|(owner, _), _| owner != operation);
        for capture in self.mirrors().captures.values_mut() {
            capture.operation.take_if(|owner| owner == operation);
        }
        let dir = self.operation_dir(operation)?;
        entries(&dir).iter().try_for_each(|name| self.remove_staging(operation, name))?;
        remove_tree(&dir).map_err(disk_error(&dir))
    }

    /// Returns the operations that the leader has neither continued nor discarded for a day.
    pub fn orphaned_operations(&self, now: SystemTime) -> Vec<String> {
        let root = self.volumes.staging_root();
        let is_old = |dir: PathBuf| {
            fs::metadata(dir).and_then(|found| found.modified()).is_ok_and(|at| at + ORPHAN_AGE <= now)
        };
        let mut operations = entries(&root);
        operations.retain(|operation| {
            let dir = root.join(operation);
            entries(&dir).iter().all(|name| is_old(dir.join(name))) && is_old(dir)
        });
        operations
    }

    /// Creates a staging directory, or marks it as incomplete. Returns `None` if the operation has committed the volume.
    pub(super) fn open_staging(&self, operation: &str, name: &str) -> Result<Option<PathBuf>> {
        self.replaceable_dir(name)?;
        if self.is_committed(operation, name)? {
            return Ok(None);
        }
        let staging = self.create_staging(operation, name)?;
        remove_durably(&staging.join(COMPLETE)).map_err(disk_error(&staging))?;
        Ok(Some(staging))
    }

    pub(super) fn create_staging(&self, operation: &str, name: &str) -> Result<PathBuf> {
        let staging = self.staging_dir(operation, name)?;
        create_dir(&self.volumes.named, 0o711)?;
        create_dir(&staging, 0o700)?;
        Ok(staging)
    }

    pub(super) fn staging_dir(&self, operation: &str, name: &str) -> Result<PathBuf> {
        self.dir(name)?;
        Ok(self.operation_dir(operation)?.join(directory_name(name)))
    }

    pub(super) fn operation_dir(&self, operation: &str) -> Result<PathBuf> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        if !operation.starts_with(|c: char| c.is_ascii_alphanumeric()) || !operation.chars().all(is_allowed) {
            return Err(VolumeStepError::Operation(operation.to_owned()));
        }
        Ok(self.volumes.staging_root().join(operation))
    }

    fn remove_staging(&self, operation: &str, name: &str) -> Result<()> {
        let staging = self.staging_dir(operation, name)?;
        // Without its staged data, an interrupted commit would count as done.
        self.volumes.recover_commit(name)?;
        remove_durably(&staging.join(COMPLETE))
            .and_then(|()| remove_tree(&staging))
            .map_err(disk_error(&staging))
    }
}
