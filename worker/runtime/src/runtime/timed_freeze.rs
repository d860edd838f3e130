//! Freezes containers for a limited time, which also ends if the daemon dies or hangs. Every function blocks.
//!
//! A watchdog process of the daemon's own binary holds the freeze, so the version of a container's shim does not matter. A marker
//! file distinguishes the freeze from a user's pause, so that the next daemon ends it if the watchdog was killed too.

use super::Runtime;
use crate::{cgroup::CgroupError, shim::WATCHDOG, spawn::SUBCOMMAND};
use proto::{error_chain::Chain, model::TaskId};
use std::{
    fs::{self, File},
    io::{self, Read, Write},
    os::{fd::OwnedFd, unix::net::UnixStream},
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use tracing::error;

/// How long the watchdog may take to respond, beyond the time limit.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A freeze in progress. Dropping it thaws the containers.
pub struct TimedFreeze<'a> {
    runtime: &'a Runtime,
    /// The containers and their cgroups.
    targets: Vec<(TaskId, PathBuf)>,
    watchdog: Child,
    socket: UnixStream,
    began: Instant,
}

impl Runtime {
    /// Freezes running containers for at most `limit`. They must not be paused by other means until the result is dropped.
    pub fn freeze_for(&self, tasks: &[TaskId], limit: Duration) -> io::Result<TimedFreeze<'_>> {
        let targets: Vec<_> = tasks.iter().map(|&task| (task, self.recovery(task).cgroup)).collect();
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(limit + RESPONSE_TIMEOUT))?;
        let watchdog = Command::new(&self.config.shim_program)
            .args([SUBCOMMAND, WATCHDOG])
            .arg(limit.as_millis().to_string())
            .args(targets.iter().flat_map(|(task, cgroup)| [cgroup.clone(), self.freeze_marker(*task)]))
            .env_clear()
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut freeze = TimedFreeze { runtime: self, targets, watchdog, socket, began: Instant::now() };
        freeze.await_watchdog()?;
        for &task in tasks {
            // A container that has lost its run directory is still protected by the watchdog.
            if let Err(error) = File::create(self.freeze_marker(task))
                && error.kind() != io::ErrorKind::NotFound
            {
                return Err(error);
            }
        }
        freeze.began = Instant::now();
        freeze.socket.write_all(&[0])?;
        freeze.await_watchdog()?;
        Ok(freeze)
    }

    /// Thaws a container if an earlier daemon left it in a timed freeze.
    pub fn end_stale_freeze(&self, task: TaskId) -> Result<(), CgroupError> {
        let marker = self.freeze_marker(task);
        if marker.exists() {
            self.cgroups.thaw(&self.recovery(task).cgroup)?;
            // The watchdog may have removed it meanwhile.
            let _ = fs::remove_file(marker);
        }
        Ok(())
    }

    pub(super) fn freeze_marker(&self, task: TaskId) -> PathBuf {
        self.memory(task).join("timed-freeze")
    }
}

impl TimedFreeze<'_> {
    /// Returns an instant just before the time limit started to run.
    pub fn began(&self) -> Instant {
        self.began
    }

    fn await_watchdog(&mut self) -> io::Result<()> {
        if self.socket.read_exact(&mut [0]).is_ok() {
            return Ok(());
        }
        self.watchdog.kill()?;
        let mut output = String::new();
        if let Some(mut stderr) = self.watchdog.stderr.take() {
            stderr.read_to_string(&mut output)?;
        }
        Err(io::Error::other(
            output.lines().last().unwrap_or("the freeze watchdog was killed or is not responding"),
        ))
    }
}

impl Drop for TimedFreeze<'_> {
    fn drop(&mut self) {
        // Thawing comes before the kill, in case the daemon dies in between, and again after it, in case the watchdog was
        // still freezing. The second attempt reports errors.
        for (_, cgroup) in &self.targets {
            let _ = self.runtime.cgroups.thaw(cgroup);
        }
        let _ = self.watchdog.kill();
        let _ = self.watchdog.wait();
        for (task, cgroup) in &self.targets {
            if let Err(error) = self.runtime.cgroups.thaw(cgroup) {
                error!(%task, error = %Chain(&error), "cannot thaw container; resume it with `shoal unpause`");
            }
            let _ = fs::remove_file(self.runtime.freeze_marker(*task));
        }
    }
}
