//! Removes the copies that no step will: orphaned staging directories, and captures that exceed the budget of backups.

use super::{VolumeAgent, locks::Resource};
use proto::{
    aligned_timer::nap,
    error_chain::Chain,
    wire::{Shortage, VolumeStepResult},
};
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;
use tracing::{info, warn};
use worker::VolumeStepError;
use worker_core::disk::{backup_room, shortage};
use worker_files::disk_usage;

/// Short, because a capture must give way before an application fills the disk.
const INTERVAL: Duration = Duration::from_secs(10);

impl VolumeAgent {
    /// Sweeps periodically, until the future is dropped.
    pub(crate) async fn sweep(self) {
        loop {
            nap(INTERVAL).await;
            let agent = self.clone();
            if let Err(error) = spawn_blocking(move || agent.sweep_once()).await {
                warn!(%error, "cannot remove unused copies of volumes");
            }
        }
    }

    fn sweep_once(&self) {
        for operation in self.copies.orphaned_operations(SystemTime::now()) {
            let Some(_lock) = self.locks.try_lock(Resource::Operation(operation.clone())) else { continue };
            match self.copies.discard(&operation) {
                Ok(()) => info!(operation, "removed an orphaned staging directory"),
                Err(error) => {
                    warn!(operation, error = %Chain(&error), "cannot remove an orphaned staging directory")
                }
            }
        }
        for volume in self.copies.surplus_captures() {
            let Some(_lock) = self.locks.try_lock(Resource::Volume(volume.clone())) else { continue };
            info!(volume, "removing a capture, because its volume is gone or its disk is full");
            self.copies.abort_capture(&volume);
        }
        self.trim_captures();
    }

    /// Removes the captures that exceed the budget, and only logs a failure.
    pub(super) fn trim_captures(&self) {
        // Backups cannot have half of the free space of a disk that is half empty.
        if self.copies.has_captures()
            && self.copies.disk().is_ok_and(|disk| disk.bytes.available < disk.bytes.used)
            && let Err(error) = self.make_room()
        {
            warn!(error = %Chain(&error), "cannot measure the space of backups");
        }
    }

    /// Removes captures, which are only a cache, until the backups fit their budget. Returns what remains for repositories.
    pub(super) fn make_room(&self) -> Result<VolumeStepResult, VolumeStepError> {
        let (stored, captures) = (disk_usage(&self.repositories).unwrap_or(0), self.copies.idle_captures());
        let own_disk = self.copies.other_disk(&self.repositories)?;
        let beside = if own_disk.is_some() { 0 } else { stored };
        let mut cached: u64 = captures.iter().map(|(_, bytes)| bytes).sum();
        for (volume, bytes) in captures {
            if shortage(self.copies.disk()?, beside + cached) != Shortage::None
                && let Some(_lock) = self.locks.try_lock(Resource::Volume(volume.clone()))
            {
                info!(volume, "removing a capture, because backups exceed their space");
                self.copies.abort_capture(&volume);
                cached -= bytes;
            }
        }
        // Any other capture gives way once its snapshot is stored.
        let (disk, held) = match own_disk {
            Some(disk) => (disk, stored),
            None => (self.copies.disk()?, stored.saturating_sub(self.copies.captured_bytes())),
        };
        let free_bytes = backup_room(disk, held);
        Ok(VolumeStepResult { free_bytes, shortage: shortage(disk, held).into(), ..Default::default() })
    }
}
