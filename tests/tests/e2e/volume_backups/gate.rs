//! Stops a snapshot, restore or move in the middle of its copy, so that faults and writes need no timing.

use anyhow::{Context, Result};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::{Child, Command, Stdio},
};
use tests::typed::{shown_until, typed};

/// A file whose readers block when they open it, until this is dropped.
pub struct Gate {
    path: PathBuf,
    watcher: Child,
}

impl Gate {
    /// Writes the file, so that an incremental copy reads it too.
    pub fn create(path: PathBuf) -> Result<Self> {
        fs::write(&path, "gate")?;
        Self::watch(path)
    }

    /// Blocks the readers of an existing file.
    pub fn watch(path: PathBuf) -> Result<Self> {
        let mut python = Command::new("python3");
        python.args(["-c", include_str!("gate.py")]).arg(&path).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut gate = Self { path, watcher: python.spawn()? };
        shown_until(&mut gate.watcher, "\n").context("gate.py did not start")?;
        Ok(gate)
    }

    /// Waits until a reader is blocked.
    pub fn await_reader(&mut self) -> Result<()> {
        shown_until(&mut self.watcher, "\n").map(drop).context("the volume is not being copied")
    }

    /// Lets the blocked reader continue, and waits for the next one.
    pub fn await_next_reader(&mut self) -> Result<()> {
        // Updates the ctime without opening the file.
        fs::set_permissions(&self.path, Permissions::from_mode(0o644))?;
        typed(&mut self.watcher, "\n")?;
        self.await_reader()
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        if let Err(error) = self.watcher.kill().and_then(|()| self.watcher.wait()) {
            eprintln!("cannot stop gate.py: {error}");
        }
    }
}
