//! The in-memory state of the node's containers: the handle of the current run, the pause flag and the health log.

use super::writers::Writers;
use proto::{
    model::{Signal, TaskId},
    wire::ProbeResult,
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
};
use tokio::sync::watch;
use worker_runtime::{Running, RunningError};

/// The number of probe results that are kept, as in Docker.
const HEALTH_LOG_MAX: usize = 5;

/// The run state of all containers.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    states: Mutex<BTreeMap<TaskId, RunState>>,
    writers: Mutex<Writers>,
    /// Held while a container is being paused, and throughout a timed freeze.
    freezer: Mutex<()>,
}

#[derive(Debug, Default)]
struct RunState {
    running: Option<Running>,
    /// Mirrors the cgroup freezer.
    paused: watch::Sender<bool>,
    /// Replaces the container's stop signal in the next stop.
    stop_signal: Option<Signal>,
    health_log: VecDeque<ProbeResult>,
}

impl Runs {
    /// Records that a container runs.
    pub(super) fn begin(&self, id: TaskId, running: &Running, is_paused: bool) {
        let mut all = self.lock();
        let state = all.entry(id).or_default();
        state.running = Some(running.clone());
        state.paused.send_replace(is_paused);
    }

    /// Records that a container does not run. Its health log stays.
    pub(super) fn end(&self, id: TaskId) {
        self.writers().remove(id);
        if let Some(state) = self.lock().get_mut(&id) {
            (state.running, state.stop_signal) = (None, None);
            state.paused.send_replace(false);
        }
    }

    /// Forgets a removed container.
    pub(super) fn remove(&self, id: TaskId) {
        self.writers().remove(id);
        self.lock().remove(&id);
    }

    /// Returns the handle of a running container.
    pub(crate) fn running(&self, id: TaskId) -> Option<Running> {
        self.lock().get(&id)?.running.clone()
    }

    /// Whether a container is paused.
    pub(crate) fn is_paused(&self, id: TaskId) -> bool {
        self.lock().get(&id).is_some_and(|state| *state.paused.borrow())
    }

    /// Subscribes to a container's pause flag.
    pub(super) fn paused(&self, id: TaskId) -> watch::Receiver<bool> {
        self.lock().entry(id).or_default().paused.subscribe()
    }

    /// Freezes a container, after any timed freeze. Returns `false` if it is paused already or does not run. Blocking.
    pub(crate) fn pause(&self, id: TaskId) -> Result<bool, RunningError> {
        let _exclusive = self.lock_freezer();
        let Some(running) = self.running(id).filter(|running| !running.is_paused()) else { return Ok(false) };
        // First, so that a probe which the freeze interrupts does not count.
        self.set_paused(id, true);
        let paused = running.pause();
        self.sync_paused(id);
        paused
    }

    /// Thaws a container. Returns `false` if it is not paused. Blocking.
    pub(crate) fn resume(&self, id: TaskId) -> Result<bool, RunningError> {
        let Some(running) = self.running(id).filter(Running::is_paused) else { return Ok(false) };
        let resumed = running.resume();
        self.sync_paused(id);
        resumed.map(|()| true)
    }

    /// Reads the pause flag from the kernel, after an operation that may have changed it. Blocking.
    pub(crate) fn sync_paused(&self, id: TaskId) {
        self.set_paused(id, self.running(id).is_some_and(|running| running.is_paused()));
    }

    /// Sets the signal that the next stop of the current run sends.
    pub(crate) fn set_stop_signal(&self, id: TaskId, signal: Option<Signal>) {
        self.lock().entry(id).or_default().stop_signal = signal;
    }

    /// Takes the signal that was set for this stop.
    pub(super) fn take_stop_signal(&self, id: TaskId) -> Option<Signal> {
        self.lock().get_mut(&id)?.stop_signal.take()
    }

    /// Appends to a container's health log.
    pub(super) fn log_probe(&self, id: TaskId, result: ProbeResult) {
        if let Some(RunState { health_log, .. }) = self.lock().get_mut(&id) {
            if health_log.len() == HEALTH_LOG_MAX {
                health_log.pop_front();
            }
            health_log.push_back(result);
        }
    }

    /// Returns the last results of a container's health check, oldest first.
    pub(crate) fn health_log(&self, id: TaskId) -> Vec<ProbeResult> {
        self.lock().get(&id).map(|state| state.health_log.iter().cloned().collect()).unwrap_or_default()
    }

    /// Locks the record of the containers' writable mounts.
    pub(super) fn writers(&self) -> MutexGuard<'_, Writers> {
        self.writers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the exclusive right to freeze containers. Blocking.
    pub(super) fn lock_freezer(&self) -> MutexGuard<'_, ()> {
        self.freezer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the pause flag, which suspends a container's probes.
    pub(super) fn set_paused(&self, id: TaskId, is_paused: bool) {
        if let Some(state) = self.lock().get(&id) {
            state.paused.send_replace(is_paused);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TaskId, RunState>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
