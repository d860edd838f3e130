//! Removes the copies that no step will: orphaned staging directories, and captures on a disk that has filled up.

use super::{VolumeAgent, locks::Resource};
use proto::{aligned_timer::nap, error_chain::Chain};
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;
use tracing::{info, warn};

const INTERVAL: Duration = Duration::from_secs(60);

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
    }
}
