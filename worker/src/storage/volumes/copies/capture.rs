//! Captures: mirrors of volumes at one instant, which restic reads while the containers run on.
//!
//! A capture is not synced, so its completion is only recorded in memory.

use super::{
    MIRROR_STATE, Result, StepContext, VolumeCopies, VolumeStepError, create_dir, disk_error, entries,
    error::mirror_error, space,
};
use crate::storage::{
    usage,
    volumes::{
        CAPTURE, DATA,
        host_directories::{HIDDEN_PREFIX, directory_name},
        link,
    },
};
use proto::error_chain::Chain;
use std::{
    cell::Cell,
    cmp::Reverse,
    path::{Path, PathBuf},
    time::Instant,
};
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
    /// The operation that wrote it, until that is discarded.
    pub operation: Option<String>,
    /// Whether that operation has made it consistent.
    is_complete: bool,
    size_bytes: u64,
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
        let size_bytes = mirror_into(step, name, (&source, &dir), &mut mirror, is_live, deadline)?;
        let capture =
            Capture { mirror, operation: Some(step.operation.clone()), is_complete: false, size_bytes };
        self.mirrors().captures.insert(name.to_owned(), capture);
        Ok(())
    }

    /// Records that nothing wrote to a volume during the last pass.
    pub(crate) fn complete_capture(&self, operation: &str, name: &str) {
        if let Some(capture) = self.mirrors().captures.get_mut(name) {
            (capture.operation, capture.is_complete) = (Some(operation.to_owned()), true);
        }
    }

    /// Returns the directory of a capture that this operation has completed.
    pub fn captured(&self, operation: &str, name: &str) -> Result<PathBuf> {
        // The removal of a volume starts with its data, and continues with its capture.
        self.locate(name)?;
        let data = self.dir(name)?.join(CAPTURE).join(DATA);
        let is_complete = |it: &Capture| it.is_complete && it.operation.as_deref() == Some(operation);
        if !self.mirrors().captures.get(name).is_some_and(is_complete) || !data.is_dir() {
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

    /// Returns whether this process has a capture.
    pub fn has_captures(&self) -> bool {
        !self.mirrors().captures.is_empty()
    }

    /// Returns the space that its captures take.
    pub fn captured_bytes(&self) -> u64 {
        self.mirrors().captures.values().map(|it| it.size_bytes).sum()
    }

    /// Returns the captures that no operation needs, with the space that each takes, the largest first.
    pub fn idle_captures(&self) -> Vec<(String, u64)> {
        let mut found = Vec::new();
        let is_shared = space::may_reflink(&self.volumes.named, &self.volumes.named);
        for dir in entries(&self.volumes.named) {
            let data = self.volumes.named.join(&dir).join(CAPTURE).join(DATA);
            let known = self
                .mirrors()
                .captures
                .iter()
                .find(|(name, _)| directory_name(name) == dir)
                .map(|(name, it)| (name.clone(), it.operation.is_none().then_some(it.size_bytes)));
            match known {
                Some((name, size_bytes)) => found.extend(size_bytes.map(|bytes| (name, bytes))),
                // It is from before a restart, or its pass is running and has the volume's lock.
                None if !is_shared && data.is_dir() && !dir.starts_with(HIDDEN_PREFIX) => {
                    found.push((dir, usage::size(&data).unwrap_or(0)))
                }
                None => {}
            }
        }
        found.retain(|(_, bytes)| *bytes > 0);
        found.sort_by_key(|(_, bytes)| Reverse(*bytes));
        found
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

/// Runs one pass from a source to the `_data` of a directory, within the disk's reserve. Returns the space that the copy takes.
pub(super) fn mirror_into(
    step: &StepContext,
    name: &str,
    (source, dir): (&Path, &Path),
    mirror: &mut Mirror,
    is_live: bool,
    deadline: Option<Instant>,
) -> Result<u64> {
    if !dir.join(DATA).exists() && !space::may_reflink(source, dir) {
        let size_bytes = usage::size(source).map_err(disk_error(source))?;
        if size_bytes >= space::capture_room(dir)? {
            return Err(VolumeStepError::CaptureTooLarge { name: name.to_owned(), size_bytes });
        }
    }
    let (until_check, is_full) = (Cell::new(0), Cell::new(false));
    let is_cancelled = || {
        if until_check.get() == 0 {
            until_check.set(SPACE_CHECK_INTERVAL);
            is_full.set(is_full.get() || space::is_full(dir));
        }
        until_check.set(until_check.get() - 1);
        is_full.get() || step.cancel.is_cancelled()
    };
    let progress = |totals: Totals| (step.progress)(totals.size_bytes, 0);
    let pass = Pass { is_live, deadline, is_cancelled: &is_cancelled, progress: &progress };
    let totals = mirror.pass(source, &dir.join(DATA), &dir.join(MIRROR_STATE), &pass).map_err(|error| {
        if is_full.get() { VolumeStepError::Full(name.to_owned()) } else { mirror_error(name, error) }
    })?;
    Ok(if space::may_reflink(source, dir) { 0 } else { totals.size_bytes })
}
