//! The process that holds a timed freeze; see [`crate::TimedFreeze`].
//!
//! It both freezes and thaws, so no delay in the daemon can put the freeze after the thaw. Its stdin is a socket:
//!
//! ```text
//! send a byte -> receive a byte -> freeze -> send a byte -> wait for the deadline or the daemon's exit -> thaw
//! ```

use super::os;
use crate::cgroup::{CgroupError, Hierarchies};
use nix::{
    poll::{PollFd, PollFlags, PollTimeout, poll},
    sys::signal::SigSet,
};
use proto::error_chain::compact_chain;
use std::{
    ffi::OsString,
    fs,
    io::{self, Read, Write},
    os::{fd::AsFd, unix::net::UnixStream},
    path::Path,
    time::{Duration, Instant},
};

/// Runs the watchdog. `targets` has the cgroup and the marker file of each container.
pub(super) fn run(limit_ms: &str, targets: &[OsString]) -> io::Result<()> {
    let failed = |error: CgroupError| io::Error::other(compact_chain(&error));
    let limit = Duration::from_millis(limit_ms.parse::<u64>().map_err(io::Error::other)?);
    let (targets, _) = targets.as_chunks::<2>();
    os::stand_alone()?;
    os::stand_back_from_oom();
    // A SIGTERM for all processes of the daemon's service must not leave containers frozen.
    SigSet::all().thread_block()?;
    let cgroups = Hierarchies::detect().map_err(failed)?;
    let mut daemon = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut hold = || -> io::Result<()> {
        daemon.write_all(&[0])?;
        daemon.read_exact(&mut [0])?;
        let deadline = Instant::now() + limit;
        for [cgroup, _] in targets {
            cgroups.freeze_by(Path::new(cgroup), deadline).map_err(failed)?;
        }
        daemon.write_all(&[0])?;
        // Unlike a socket timeout, poll is precise.
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            let timeout = PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX);
            if poll(&mut [PollFd::new(daemon.as_fd(), PollFlags::POLLIN)], timeout)? > 0 {
                break;
            }
        }
        Ok(())
    };
    let held = hold();
    for [cgroup, marker] in targets {
        // After a failure the marker stays, and the daemon retries.
        if cgroups.thaw(Path::new(cgroup)).is_ok() {
            let _ = fs::remove_file(marker);
        }
    }
    held
}
