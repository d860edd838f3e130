//! Signals, pause and unpause, for standalone containers and service tasks.

use super::{StandaloneContainers, StandaloneError, name_of};
use crate::{board::Board, executor::Node};
use proto::{
    blocking,
    model::{Signal, Task, TaskId},
};
use std::sync::Arc;
use worker_core::own_task::run_number;

impl StandaloneContainers {
    /// Freezes a container's processes. Its probes are suspended until it is resumed.
    pub async fn pause(&self, task: &Task) -> Result<(), StandaloneError> {
        let _lock = self.lock(task.id).await;
        let (node, id) = (self.0.node.clone(), task.id);
        if !blocking(move || node.runs.pause(id)).await? {
            let error = if self.0.node.runs.is_paused(id) {
                StandaloneError::Paused
            } else {
                StandaloneError::NotRunning
            };
            return Err(error(name_of(task)));
        }
        self.0.node.events.emit_container(task, "pause", &[]);
        Ok(())
    }

    /// Resumes a paused container.
    pub async fn unpause(&self, task: &Task) -> Result<(), StandaloneError> {
        let _lock = self.lock(task.id).await;
        let (node, id) = (self.0.node.clone(), task.id);
        if !blocking(move || node.runs.resume(id)).await? {
            return Err(StandaloneError::NotPaused(name_of(task)));
        }
        self.0.node.events.emit_container(task, "unpause", &[]);
        Ok(())
    }
}

/// Sends `signal`, or else the stop signal, to a container's main process, and does not wait for an exit.
///
/// For a standalone container, SIGKILL and its stop signal count as a user's stop and resume it if it is paused. Other signals,
/// such as one that reloads a configuration, leave its restart policy in force.
pub(crate) async fn send(
    node: &Arc<Node>,
    board: &Board,
    id: TaskId,
    signal: Option<Signal>,
) -> Result<(), StandaloneError> {
    let task = board.own_task(id);
    let Some(running) = node.runs.running(id) else {
        return Err(StandaloneError::NotRunning(task.as_ref().map_or_else(|| id.to_string(), name_of)));
    };
    let mut is_stop = false;
    if let Some(task) = &task {
        let stop_signal = stop_signal(node, task).await;
        let signal = signal.unwrap_or(stop_signal);
        is_stop = signal == stop_signal || signal == Signal::KILL;
        if is_stop {
            let (ledger, run) = (node.ledger.clone(), Some(run_number(task)));
            blocking(move || ledger.update_own(id, |own| own.lifecycle.stopped_run = run)).await?;
        }
        emit_kill(node, task, signal);
    }
    let node = node.clone();
    let send = move || {
        let sent = match signal {
            None => running.stop(),
            Some(signal) if is_stop => running.stop_with(signal),
            Some(signal) => running.signal(signal),
        };
        node.runs.sync_paused(id);
        sent
    };
    Ok(blocking(send).await?)
}

/// Returns the signal that stops a container: its own, its image's, or SIGTERM.
pub(super) async fn stop_signal(node: &Node, task: &Task) -> Signal {
    let container = &task.spec.task.container;
    let image = node.image_cache.get(&node.images, task.id).await;
    let signal = image.and_then(|image| image.pinned.config.stop_signal_of(container).ok());
    signal.or(container.stop_signal).unwrap_or(Signal::TERM)
}

pub(super) fn emit_kill(node: &Node, task: &Task, signal: Signal) {
    node.events.emit_container(task, "kill", &[("signal", signal.number().to_string())]);
}
