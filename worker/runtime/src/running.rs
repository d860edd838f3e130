//! A container that was started and, as far as is known, runs.

use crate::{
    cgroup::{CgroupError, is_gone},
    container_dir::{ContainerDir, SOCKET},
    descriptors,
    exit_record::{ExitRecord, RecordError},
    protocol::{Command, Event, first_line, line},
    recovery::{Recovery, State},
    runtime::RuntimeError,
};
use nix::{
    fcntl::{OFlag, open},
    sys::stat::Mode,
};
use oci_spec::runtime::LinuxResources;
use proto::model::Signal;
use std::{
    io,
    os::{
        fd::{AsRawFd, BorrowedFd, OwnedFd},
        unix::net::UnixStream,
    },
    path::PathBuf,
    time::Duration,
};
use tokio::io::AsyncBufReadExt;

/// How long a shim may take to answer. It may be starting its container, or the disk may be slow.
const ANSWER: Duration = Duration::from_secs(30);
/// How long to wait before a shim that let the connection go is asked again.
const AGAIN: Duration = Duration::from_millis(200);

/// Says what could not be done with a running container.
#[derive(Debug, thiserror::Error)]
pub enum RunningError {
    /// The shim is not there; most likely the container has ended.
    #[error("cannot reach the shim of container `{path}`; it has exited or is exiting")]
    Connect {
        /// The container's folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The shim did not answer.
    #[error("the shim of container `{path}` is not responding")]
    Answer {
        /// The container's folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The shim could not do it.
    #[error("the shim of container `{path}` rejected the request: {reason}")]
    Refused {
        /// The container's folder.
        path: PathBuf,
        /// Why, in its words.
        reason: String,
    },
    /// Its cgroup cannot be changed.
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
    /// The record can't be read.
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// A running container, found by its folder: it holds no resource, and any number of these may name
/// the same container.
#[derive(Debug, Clone)]
pub struct Running {
    dir: ContainerDir,
    pid: u32,
    recovery: Recovery,
}

impl Running {
    pub(crate) fn new(dir: ContainerDir, pid: u32, recovery: Recovery) -> Self {
        Self { dir, pid, recovery }
    }

    /// Its main process, as the host sees it.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Its folder.
    pub fn dir(&self) -> &ContainerDir {
        &self.dir
    }

    /// Counts its processes that the kernel has killed because memory was used up.
    pub fn oom_kills(&self) -> u64 {
        self.recovery.cgroups.oom_kills(&self.recovery.cgroup)
    }

    /// Sends a signal to the main process. A paused container stays paused, unless the signal is `SIGKILL`.
    pub fn signal(&self, signal: Signal) -> Result<(), RunningError> {
        if signal == Signal::KILL {
            self.resume()?;
        }
        self.command(&Command::Signal { signal })
    }

    /// Resumes the container and sends the stop signal that it was started with.
    pub fn stop(&self) -> Result<(), RunningError> {
        self.resume()?;
        self.command(&Command::Stop)
    }

    /// Like [`stop`](Self::stop), with another signal.
    pub fn stop_with(&self, signal: Signal) -> Result<(), RunningError> {
        self.resume()?;
        self.command(&Command::Signal { signal })
    }

    /// Kills the main process, and with it all others in the container.
    pub fn kill(&self) -> Result<(), RunningError> {
        self.signal(Signal::KILL)
    }

    /// Freezes all processes, and waits until they have stopped. Idempotent.
    ///
    /// Returns `false` if the container has exited.
    pub fn pause(&self) -> Result<bool, RunningError> {
        match self.recovery.cgroups.freeze(&self.recovery.cgroup) {
            Err(CgroupError::Freeze { source, .. }) if is_gone(&source) => Ok(false),
            frozen => Ok(frozen.map(|()| true)?),
        }
    }

    /// Thaws all processes. Idempotent.
    pub fn resume(&self) -> Result<(), RunningError> {
        Ok(self.recovery.cgroups.thaw(&self.recovery.cgroup)?)
    }

    /// Whether the container's cgroup is frozen.
    pub fn is_paused(&self) -> bool {
        self.recovery.cgroups.is_frozen(&self.recovery.cgroup)
    }

    /// Applies the limits that `resources` sets, and keeps the others. After an error, some may have changed.
    pub fn update(&self, resources: &LinuxResources) -> Result<(), RunningError> {
        Ok(self.recovery.cgroups.update(&self.recovery.cgroup, resources)?)
    }

    /// Waits until the container has ended and is cleaned up. May be dropped and called again.
    ///
    /// If its supervisor died, what is left of the container is killed, which may take seconds, and a
    /// record is written.
    pub async fn wait(&self) -> Result<ExitRecord, RuntimeError> {
        loop {
            if let Some(record) = self.told_the_end().await {
                return Ok(record);
            }
            let (recovery, dir) = (self.recovery.clone(), self.dir.clone());
            match proto::blocking(move || recovery.find(&dir)).await? {
                State::Ended(record) | State::Lost(record) => return Ok(record),
                // The shim lives, but let this connection go.
                State::Running(_) => tokio::time::sleep(AGAIN).await,
            }
        }
    }

    /// The record as the shim tells it; `None` if it ended without, or before anyone was connected.
    async fn told_the_end(&self) -> Option<ExitRecord> {
        let (folder, path) = socket_path(&self.dir).ok()?;
        let stream = tokio::net::UnixStream::connect(path).await.ok()?;
        drop(folder);
        let mut lines = tokio::io::BufReader::new(stream).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            if let Ok(Event::Ended(record)) = serde_json::from_str(&line) {
                return Some(record);
            }
        }
        None
    }

    /// Has the supervisor keep at most 4 descriptors open as long as the container runs, in place of those it held
    /// before, so that they outlive the daemon.
    pub fn hold(&self, descriptors: &[BorrowedFd<'_>]) -> Result<(), RunningError> {
        self.exchange(&Command::Hold, descriptors).map(drop)
    }

    /// Returns what the supervisor holds, which it goes on to. One that an older version started refuses.
    pub fn held(&self) -> Result<Vec<OwnedFd>, RunningError> {
        self.exchange(&Command::Held, &[])
    }

    fn command(&self, command: &Command) -> Result<(), RunningError> {
        self.exchange(command, &[]).map(drop)
    }

    pub(crate) fn exchange(
        &self,
        command: &Command,
        along: &[BorrowedFd<'_>],
    ) -> Result<Vec<OwnedFd>, RunningError> {
        match exchange(&self.dir, command, along)? {
            (Event::Refused { reason }, _) => {
                Err(RunningError::Refused { path: self.dir.path().into(), reason })
            }
            (Event::Ended(_), _) => Err(RunningError::Connect {
                path: self.dir.path().into(),
                source: io::Error::new(io::ErrorKind::NotConnected, "the container has exited"),
            }),
            (Event::Started { .. } | Event::Signalled | Event::Holding { .. } | Event::Attached, given) => {
                Ok(given)
            }
        }
    }
}

/// Asks a shim something and waits for its answer.
pub(crate) fn ask(dir: &ContainerDir, command: &Command) -> Result<Event, RunningError> {
    exchange(dir, command, &[]).map(|(event, _)| event)
}

/// Sends a command with descriptors to a shim, and returns its response and descriptors.
fn exchange(
    dir: &ContainerDir,
    command: &Command,
    along: &[BorrowedFd<'_>],
) -> Result<(Event, Vec<OwnedFd>), RunningError> {
    let connect = || {
        let (_folder, path) = socket_path(dir)?;
        let stream = UnixStream::connect(path)?;
        stream.set_read_timeout(Some(ANSWER))?;
        Ok(stream)
    };
    let stream = connect().map_err(|source| RunningError::Connect { path: dir.path().into(), source })?;
    let exchanged = descriptors::exchange(&stream, &line(command), along);
    // An exit event may follow the response. Waiters get it on their own connections.
    let answer =
        exchanged.and_then(|(answer, given)| Ok((serde_json::from_slice(first_line(&answer))?, given)));
    answer.map_err(|source| {
        let path = dir.path().into();
        // An exiting shim writes its record, and then closes its socket with commands unread. A running one can drop a client too.
        if dir.exit_record().exists() || connect().is_err() {
            RunningError::Connect { path, source }
        } else {
            RunningError::Answer { path, source }
        }
    })
}

/// A way to the socket that is never too long for an address. The folder must stay open while
/// connecting.
fn socket_path(dir: &ContainerDir) -> io::Result<(OwnedFd, PathBuf)> {
    let folder = open(dir.path(), OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty())?;
    let path = PathBuf::from(format!("/proc/self/fd/{}", folder.as_raw_fd())).join(SOCKET);
    Ok((folder, path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::net::UnixListener, thread};

    /// Returns the error of a command whose connection a shim closes after `before_closing`.
    fn hang_up(before_closing: fn(&ContainerDir)) -> RunningError {
        let directory = tempfile::tempdir().unwrap();
        let dir = ContainerDir::at(directory.path());
        let listener = UnixListener::bind(dir.path().join(SOCKET)).unwrap();
        thread::scope(|scope| {
            let asked = scope.spawn(|| ask(&dir, &Command::Stop).unwrap_err());
            let connection = listener.accept().unwrap();
            before_closing(&dir);
            drop(connection);
            asked.join().unwrap()
        })
    }

    #[test]
    fn a_shim_that_exits_during_a_command_is_not_reported_as_unresponsive() {
        let recorded = hang_up(|dir| fs::write(dir.exit_record(), "").unwrap());
        let removed = hang_up(|dir| fs::remove_file(dir.path().join(SOCKET)).unwrap());
        for error in [recorded, removed] {
            assert!(matches!(error, RunningError::Connect { .. }), "{error:?}");
        }
        let alive = hang_up(|_| {});
        assert!(matches!(alive, RunningError::Answer { .. }), "{alive:?}");
    }
}
