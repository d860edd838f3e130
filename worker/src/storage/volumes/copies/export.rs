//! The copy that an export reads while containers write to the volume.

use super::{Result, StepContext, VolumeCopies};
use crate::storage::volumes::{DATA, Volumes};
use std::{
    path::PathBuf,
    sync::Arc,
    time::{Instant, SystemTime},
};
use tokio_util::sync::CancellationToken;
use worker_files::mirror::Mirror;

/// A mirror in a staging directory. It is removed on drop or, after a crash, as an orphan.
pub(crate) struct ExportCopy {
    copies: VolumeCopies,
    step: StepContext,
    name: String,
    mirror: Mirror,
}

impl ExportCopy {
    pub fn new(volumes: &Volumes, name: &str) -> Self {
        let operation = format!("export-{}", SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos());
        Self {
            copies: VolumeCopies { volumes: volumes.clone(), mirrors: Arc::default() },
            step: StepContext { operation, cancel: CancellationToken::new(), progress: Arc::new(|_, _| {}) },
            name: name.to_owned(),
            mirror: Mirror::default(),
        }
    }

    /// Runs a pass, which is final if it has a deadline. Returns the copy's directory.
    pub fn pass(&mut self, deadline: Option<Instant>) -> Result<PathBuf> {
        let Self { copies, step, name, mirror } = self;
        let (source, dir) = (copies.data(name)?, copies.create_staging(&step.operation, name)?);
        super::capture::mirror_into(step, name, (&source, &dir), mirror, deadline.is_none(), deadline)?;
        Ok(dir.join(DATA))
    }
}

impl Drop for ExportCopy {
    fn drop(&mut self) {
        // What remains is removed as an orphan.
        let _ = self.copies.discard(&self.step.operation);
    }
}
