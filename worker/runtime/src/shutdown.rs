//! Stops all containers of a node when its host shuts down. The daemon must have exited, or it would replace them.

use crate::{
    container_dir::ContainerDir,
    protocol::{Command, ShimConfig},
    recovery::shim_of,
    running::ask,
};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use proto::model::{self, container::STOP_GRACE_PERIOD, stack::DEPENDENTS_WAIT};
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};
use worker_core::stop_order::StopOrder;

/// How long a killed container may take to exit, including the unmounting of its volumes.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How a container is stopped at shutdown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShutdownPolicy {
    /// The time between its stop signal and SIGKILL, if it is not the default.
    pub grace_period: Option<Duration>,
    /// Whether it stops after the other containers, which may be using its volumes.
    pub is_plugin: bool,
    /// Its dependencies, which stop after it.
    #[serde(default)]
    pub order: StopOrder,
}

/// A failure to stop the containers.
#[derive(Debug, thiserror::Error)]
pub enum ShutdownError {
    /// The containers' directory is unreadable.
    #[error("cannot list the containers in `{path}`")]
    List {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// These containers outlived SIGKILL.
    #[error("containers did not exit after SIGKILL: {0:?}; check that their volumes' servers respond")]
    Stuck(Vec<PathBuf>),
}

/// Stops the running containers of a data directory, each after those that depend on it, and blocks until they have exited.
pub fn stop_containers(data_dir: &Path) -> Result<(), ShutdownError> {
    let path = data_dir.join("containers");
    let containers = running(&path).map_err(|source| ShutdownError::List { path, source })?;
    let mut stuck = Vec::new();
    let deadline = Instant::now() + DEPENDENTS_WAIT;
    let stop_in_turn = |dir: &ContainerDir, policy: &ShutdownPolicy| {
        for (dependent, _) in containers.iter().filter(|(_, other)| other.order.precedes(&policy.order)) {
            exits_within(dependent, deadline.saturating_duration_since(Instant::now()));
        }
        stop(dir, policy)
    };
    for is_plugin in [false, true] {
        thread::scope(|scope| {
            let group = containers.iter().filter(|(_, policy)| policy.is_plugin == is_plugin);
            let stops: Vec<_> =
                group.map(|(dir, policy)| (dir, scope.spawn(|| stop_in_turn(dir, policy)))).collect();
            for (dir, stop) in stops {
                if !stop.join().unwrap_or(false) {
                    stuck.push(dir.path().to_owned());
                }
            }
        });
    }
    if stuck.is_empty() { Ok(()) } else { Err(ShutdownError::Stuck(stuck)) }
}

fn running(containers: &Path) -> io::Result<Vec<(ContainerDir, ShutdownPolicy)>> {
    let entries = match fs::read_dir(containers) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let dir = ContainerDir::at(entry?.path());
        if shim_of(&dir).is_some() {
            let policy = ShimConfig::read(&dir).map(|config| config.shutdown).unwrap_or_default();
            found.push((dir, policy));
        }
    }
    Ok(found)
}

/// Returns whether the container has exited. Errors of the signals are left to that result: most mean that it just has.
fn stop(dir: &ContainerDir, policy: &ShutdownPolicy) -> bool {
    let Some(shim) = shim_of(dir) else { return true };
    // Unlike `Command::Stop`, this keeps a clean exit from counting as a completed task.
    let _ = kill(Pid::from_raw(shim.pid), Signal::SIGTERM);
    if exits_within(dir, policy.grace_period.unwrap_or(STOP_GRACE_PERIOD)) {
        return true;
    }
    let _ = ask(dir, &Command::Signal { signal: model::Signal::KILL });
    exits_within(dir, KILL_TIMEOUT)
}

/// Waits for the shim, whose mount namespace holds the container's volumes.
fn exits_within(dir: &ContainerDir, timeout: Duration) -> bool {
    let start = Instant::now();
    while shim_of(dir).is_some() {
        if start.elapsed() >= timeout {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
    true
}
