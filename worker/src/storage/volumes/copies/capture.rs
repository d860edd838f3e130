//! Captures: mirrors of volumes at one instant, which restic reads while the containers run on.
//!
//! A capture is not synced, so its completion is only recorded in memory.

use super::{
    MIRROR_STATE, Result, StepContext, VolumeCopies, VolumeStepError, create_dir, disk_error, entries,
    error::mirror_error, space,
};
use crate::storage::{
    usage,
    volumes::{CAPTURE, DATA, host_directories::HIDDEN_PREFIX, link},
};
use proto::error_chain::Chain;
use std::{cell::Cell, path::PathBuf, time::Instant};
use tracing::warn;
use worker_files::{
    mirror::{Mirror, Pass, Totals},
    remove_tree,
};

/// The number of files or blocks between two checks of the free space.
const SPACE_CHECK_INTERVAL: u64 = 16;

/// The state of a volume's capture.
#[derive(Default)]
pub(super) struct Capture {
    mirror: Mirror,
    /// The operation that made it consistent.
    completed_by: Option<String>,
}

impl VolumeCopies {
    /// Mirrors a volume to its capture, which is then incomplete until [`Self::complete_capture`].
    pub(crate) fn capture_pass(
        &self,
        step: &StepContext,
        name: &str,
        is_live: bool,
        deadline: Option<Instant>,
    ) -> Result<()> {
        let previous = self.mirrors().captures.remove(name);
        let (source, dir) = (self.data(name)?, self.dir(name)?.join(CAPTURE));
        let mut mirror = previous.unwrap_or_default().mirror;
        create_dir(&dir, 0o700)?;
        if !dir.join(DATA).exists() && !space::may_reflink(&dir) {
            let size_bytes = usage::size(&source).map_err(disk_error(&source))?;
            if size_bytes >= space::free_bytes(&dir)? {
                return Err(VolumeStepError::CaptureTooLarge { name: name.to_owned(), size_bytes });
            }
        }
        let (until_check, is_full) = (Cell::new(0), Cell::new(false));
        let is_cancelled = || {
            if until_check.get() == 0 {
                until_check.set(SPACE_CHECK_INTERVAL);
                is_full.set(is_full.get() || space::is_full(&dir));
            }
            until_check.set(until_check.get() - 1);
            is_full.get() || step.cancel.is_cancelled()
        };
        let progress = |totals: Totals| (step.progress)(totals.size_bytes, 0);
        let pass = Pass { is_live, deadline, is_cancelled: &is_cancelled, progress: &progress };
        mirror.pass(&source, &dir.join(DATA), &dir.join(MIRROR_STATE), &pass).map_err(|error| {
            if is_full.get() { VolumeStepError::Full(name.to_owned()) } else { mirror_error(name, error) }
        })?;
        self.mirrors().captures.insert(name.to_owned(), Capture { mirror, completed_by: None });
        Ok(())
    }

    /// Records that nothing wrote to a volume during the last pass.
    pub(crate) fn complete_capture(&self, operation: &str, name: &str) {
        if let Some(capture) = self.mirrors().captures.get_mut(name) {
            capture.completed_by = Some(operation.to_owned());
        }
    }

    /// Returns the directory of a capture that this operation has completed.
    pub fn captured(&self, operation: &str, name: &str) -> Result<PathBuf> {
        // The removal of a volume starts with its data, and continues with its capture.
        self.locate(name)?;
        let data = self.dir(name)?.join(CAPTURE).join(DATA);
        let completed_by = self.mirrors().captures.get(name).and_then(|capture| capture.completed_by.clone());
        if completed_by.as_deref() != Some(operation) || !data.is_dir() {
            return Err(VolumeStepError::Incomplete(name.to_owned()));
        }
        Ok(data)
    }

    /// Removes a volume's capture, if it has one.
    pub fn remove_capture(&self, name: &str) -> Result<()> {
        self.mirrors().captures.remove(name);
        let dir = self.dir(name)?.join(CAPTURE);
        remove_tree(&dir).map_err(disk_error(&dir))
    }

    /// Like [`Self::remove_capture`], but only logs a failure.
    pub fn abort_capture(&self, name: &str) {
        if let Err(error) = self.remove_capture(name) {
            warn!(volume = name, error = %Chain(&error), "cannot remove a volume's capture");
        }
    }

    /// Returns the volumes whose captures should be removed, because the volume is gone or its disk is full.
    pub fn surplus_captures(&self) -> Vec<String> {
        let mut names = entries(&self.volumes.named);
        names.retain(|name| {
            let dir = self.volumes.named.join(name);
            let is_known = self.mirrors().captures.contains_key(name);
            let is_gone = !name.starts_with(HIDDEN_PREFIX) && !link::is_present(&dir.join(DATA));
            (is_known || dir.join(CAPTURE).exists()) && (is_gone || space::is_full(&dir))
        });
        names
    }
}
