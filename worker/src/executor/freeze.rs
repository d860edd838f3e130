//! Runs work while no container writes to some volumes, and fails unless that held throughout. Every function blocks.
//!
//! A direct asynchronous write, as InnoDB uses, can complete after the freeze. Its frozen process cannot learn of that, so
//! nothing depends on it, and a copy with any part of it equals the state after a power failure.

use super::{Node, writers::Watch};
use proto::{
    error_chain::Chain,
    model::{MountKind, Task, TaskId},
};
use std::{
    io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tracing::{error, warn};
use worker_core::own_task::is_own;

/// The time limit for work that pauses no container.
const UNLIMITED: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Why volumes were not still. The variants name a task or a container.
#[derive(Debug, thiserror::Error)]
pub enum FreezeError {
    /// The running containers are not known yet.
    #[error("the node's daemon is still starting: retry")]
    NotReady,
    /// The watchdog or the kernel failed.
    #[error("cannot freeze the containers that write to the volume")]
    Freeze(#[source] io::Error),
    /// The containers were thawed at the deadline.
    #[error("the copy did not finish within the maximum pause")]
    Expired,
    /// A writer was thawed before the deadline.
    #[error("{0} was unpaused or stopped during the copy: retry")]
    Thawed(String),
    /// A writer started.
    #[error("{0} writes to the volume and started during the copy: retry")]
    Started(String),
    /// A writer that should have stopped is running.
    #[error("{0} writes to the volume and is running: stop it, and retry")]
    Running(String),
}

/// Runs `work` with the writers of `volumes` frozen, and passes it the time at which they thaw. Also returns the length of the
/// pause. A container that a user has paused stays paused.
pub(crate) fn while_frozen<T>(
    node: &Node,
    volumes: &[String],
    max_pause: Duration,
    work: impl FnOnce(Instant) -> T,
) -> Result<(T, Duration), FreezeError> {
    // Nothing else can freeze a container now, so one that is frozen at the end was never thawed.
    let exclusive = node.runs.lock_freezer();
    let watch = watch_writers(node, volumes)?;
    if watch.writers.is_empty() {
        drop(exclusive);
        let done = work(Instant::now() + UNLIMITED);
        return check_none_started(node, &watch).map(|()| (done, Duration::ZERO));
    }
    let mut writers = Vec::new();
    for &id in &watch.writers {
        writers.push((id, node.runs.running(id).ok_or_else(|| FreezeError::Started(name(node, id)))?));
    }
    let active: Vec<TaskId> =
        writers.iter().filter(|(_, running)| !running.is_paused()).map(|(id, _)| *id).collect();
    let probes = SuspendedProbes { node, containers: &active };
    probes.suspend();
    let freeze = node.runtime.freeze_for(&active, max_pause).map_err(FreezeError::Freeze)?;
    // A signal that was sent just before the freeze has reset the flag.
    probes.suspend();
    let done = work(freeze.began() + max_pause);
    let thawed = writers.iter().find(|(_, running)| !running.is_paused());
    let pause = freeze.began().elapsed();
    drop(freeze);
    check_none_started(node, &watch)?;
    match thawed {
        Some(_) if pause >= max_pause => Err(FreezeError::Expired),
        Some((id, _)) => Err(FreezeError::Thawed(name(node, *id))),
        None => Ok((done, pause)),
    }
}

/// Runs `work` unless a writer of `volumes` is running, and fails if one starts meanwhile.
pub(crate) fn while_stopped<T>(
    node: &Node,
    volumes: &[String],
    work: impl FnOnce() -> T,
) -> Result<T, FreezeError> {
    let watch = watch_writers(node, volumes)?;
    if let Some(&id) = watch.writers.first() {
        return Err(FreezeError::Running(name(node, id)));
    }
    let done = work();
    check_none_started(node, &watch).map(|()| done)
}

/// Records the mounts of a container that an earlier daemon started, and ends a freeze that it left behind.
pub(super) fn adopt(node: &Node, task: &Task) {
    if let Err(error) = node.runtime.end_stale_freeze(task.id) {
        error!(task = %task.id, error = %Chain(&error), "cannot thaw container; resume it with `shoal unpause`");
    }
    let mut mounts = node.runtime.writable_paths(task.id).unwrap_or_else(|| {
        warn!(task = %task.id, "cannot read container's mounts; using those of its spec");
        Vec::new()
    });
    // The stored paths have expanded templates and inherited volumes, but may spell the data directory differently.
    for mount in task.spec.task.container.mounts.iter().filter(|mount| !mount.read_only) {
        if let MountKind::Volume { name: Some(name), .. } = &mount.kind {
            mounts.push(node.volumes.directory_of(name));
        }
    }
    node.runs.writers().add(task.id, mounts);
}

fn watch_writers(node: &Node, volumes: &[String]) -> Result<Arc<Watch>, FreezeError> {
    let directories = volumes.iter().flat_map(|volume| {
        let moved =
            node.volumes.moved_path(volume).map(|moved| moved.data).or_else(|| node.volumes.link_of(volume));
        [Some(node.volumes.directory_of(volume)), moved.or_else(|| node.volumes.host_directory(volume))]
            .into_iter()
            .flatten()
    });
    // A bind mount may use the canonical path.
    let directories: Vec<PathBuf> =
        directories.flat_map(|path| [path.canonicalize().ok(), Some(path)]).flatten().collect();
    node.runs.writers().watch(directories).ok_or(FreezeError::NotReady)
}

fn check_none_started(node: &Node, watch: &Watch) -> Result<(), FreezeError> {
    watch.started.get().map_or(Ok(()), |&id| Err(FreezeError::Started(name(node, id))))
}

fn name(node: &Node, id: TaskId) -> String {
    match node.ledger.task(id) {
        Ok(Some(task)) if is_own(&task) => format!("container {}", task.spec.name),
        Ok(Some(task)) => format!("task {}", task.name()),
        Ok(None) | Err(_) => format!("container {id}"),
    }
}

/// Resumes the probes of containers when it is dropped.
struct SuspendedProbes<'a> {
    node: &'a Node,
    containers: &'a [TaskId],
}

impl SuspendedProbes<'_> {
    fn suspend(&self) {
        self.containers.iter().for_each(|&id| self.node.runs.set_paused(id, true));
    }
}

impl Drop for SuspendedProbes<'_> {
    fn drop(&mut self) {
        self.containers.iter().for_each(|&id| self.node.runs.sync_paused(id));
    }
}
