//! Stops, kills and restarts containers.

use super::{StandaloneContainers, StandaloneError, missing, name_of, signals};
use crate::{board::Observed, ledger::OwnTask};
use futures::future::join_all;
use proto::{
    blocking,
    error_chain::Chain,
    model::{Signal, Task, TaskState, container::STOP_GRACE_PERIOD, standalone::ContainerRestartPolicy},
};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time::timeout;
use tracing::warn;
use worker_core::{
    agent::LocalCommand,
    own_task::{is_active, is_own, run_number},
    plugin::is_plugin,
};
use worker_runtime::RunningError;

/// How to stop a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stop {
    /// The time until it is killed; `None` for the container's stop timeout.
    pub grace: Option<Duration>,
    /// The signal to send; `None` for the container's stop signal.
    pub signal: Option<Signal>,
}

impl Stop {
    pub(super) const KILL: Self = Self { grace: Some(Duration::ZERO), signal: Some(Signal::KILL) };
}

/// Why a container is stopped, which decides whether its restart policy applies afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A user stopped or killed it.
    User,
    /// A user restarts it.
    Restart,
    /// The daemon is shutting down.
    Shutdown,
}

impl StandaloneContainers {
    /// Stops a container, or cancels its pending restart, and waits for its exit. Does nothing if it is stopped already.
    pub async fn stop(&self, task: &Task, stop: Stop) -> Result<(), StandaloneError> {
        if self.halt(task, stop, Cause::User).await? {
            self.0.node.events.emit_container(task, "stop", &[]);
        }
        Ok(())
    }

    /// Sends a signal. After SIGKILL it waits for the exit.
    pub async fn kill(&self, task: &Task, signal: Signal) -> Result<(), StandaloneError> {
        if signal != Signal::KILL {
            return signals::send(&self.0.node, &self.0.board, task.id, Some(signal)).await;
        }
        let was_running = self.halt(task, Stop::KILL, Cause::User).await?;
        if was_running { Ok(()) } else { Err(StandaloneError::NotRunning(name_of(task))) }
    }

    /// Stops a container if it runs, starts it, and waits until it runs. A service's task is only stopped, and its service
    /// replaces it.
    pub async fn restart(&self, task: &Task, stop: Stop) -> Result<(), StandaloneError> {
        // Keeps a `--rm` container between its two runs.
        let _reader = self.0.board.reader(task.id);
        let was_running = self.halt(task, stop, Cause::Restart).await?;
        if !is_own(task) {
            return if was_running { Ok(()) } else { Err(StandaloneError::OfService(name_of(task))) };
        }
        if was_running {
            self.0.node.events.emit_container(task, "stop", &[]);
        }
        if let Some(mut run) = self.begin_start(task.id).await? {
            let status = run.started().await.ok_or_else(|| missing(task.id))?;
            if status.running_at.is_none() {
                return Err(StandaloneError::Restart { name: name_of(task), reason: status.reason() });
            }
        }
        self.0.node.events.emit_container(task, "restart", &[]);
        Ok(())
    }

    /// Stops all standalone containers except plugins, for a daemon that shuts down without live restore. None counts as
    /// stopped by a user, so the next daemon applies their restart policies. This agent starts none of them again.
    pub async fn stop_all(&self) {
        self.0.is_shutting_down.store(true, Ordering::SeqCst);
        let tasks = self.0.board.with_own(|tasks| tasks.iter().copied().cloned().collect::<Vec<Task>>());
        let stops = tasks.iter().filter(|task| !is_plugin(task)).map(|task| self.stop_for_shutdown(task));
        let stops: Vec<_> = stops.collect();
        tokio::select! {
            _ = join_all(stops) => {}
            () = self.0.board.closed() => {}
        }
    }

    async fn stop_for_shutdown(&self, task: &Task) {
        match self.halt(task, Stop::default(), Cause::Shutdown).await {
            Ok(_) | Err(StandaloneError::Find(_)) => {}
            Err(error) => warn!(container = %task.spec.name, error = %Chain(&error), "cannot stop container"),
        }
    }

    /// Ends the active run or the pending restart, and waits for the exit. Returns `false` if there was neither.
    pub(super) async fn halt(&self, task: &Task, stop: Stop, cause: Cause) -> Result<bool, StandaloneError> {
        if !is_own(task) {
            return self.halt_service_task(task, stop).await;
        }
        let (id, node) = (task.id, &self.0.node);
        let lock = self.lock(id).await;
        let Observed { task, mut run, .. } = self.observe(id)?;
        let own = self.record(id).await?;
        if !is_active(&task) && own.lifecycle.restart_delay(own.options.restart, &task).is_none() {
            return Ok(false);
        }
        self.mark(&task, own.options.restart, cause).await?;
        if !is_active(&task) {
            return Ok(true);
        }
        if task.status.state == TaskState::Running {
            let signal = match stop.signal {
                Some(signal) => signal,
                None => signals::stop_signal(node, &task).await,
            };
            signals::emit_kill(node, &task, signal);
        }
        node.runs.set_stop_signal(id, stop.signal);
        self.wish(LocalCommand::Stop { task: id, grace: stop.grace }).await?;
        drop(lock);
        run.ended().await;
        Ok(true)
    }

    /// Exempts the current run from the restart policy.
    async fn mark(
        &self,
        task: &Task,
        policy: ContainerRestartPolicy,
        cause: Cause,
    ) -> Result<(), StandaloneError> {
        let (ledger, id, run) = (self.0.node.ledger.clone(), task.id, Some(run_number(task)));
        let mark = move |own: &mut OwnTask| match cause {
            Cause::User => own.lifecycle.stopped_run = run,
            Cause::Restart => own.lifecycle.canceled_run = run,
            Cause::Shutdown => {}
        };
        // Only this case needs a separate sync: if the mark were lost, the container would start with the next daemon.
        let is_durable = cause == Cause::User && policy != ContainerRestartPolicy::No;
        blocking(move || if is_durable { ledger.update_own(id, mark) } else { ledger.note_own(id, mark) })
            .await?;
        self.0.board.notify();
        Ok(())
    }

    /// Signals a service's task without the agent, so the managers see an unrequested exit and replace the task.
    async fn halt_service_task(&self, task: &Task, stop: Stop) -> Result<bool, StandaloneError> {
        let (id, board) = (task.id, &self.0.board);
        let Some(running) = self.0.node.runs.running(id) else { return Ok(false) };
        let has_ended = |state: Option<TaskState>| state.is_none_or(TaskState::is_terminal);
        let grace = stop.grace.or(task.spec.task.container.stop_grace_period).unwrap_or(STOP_GRACE_PERIOD);
        let (node, first) = (self.0.node.clone(), running.clone());
        let signal = move || {
            let sent = stop.signal.map_or_else(|| first.stop(), |signal| first.stop_with(signal));
            node.runs.sync_paused(id);
            sent
        };
        // A failure means that it has just exited, or else the kill reports it.
        let _ = blocking(signal).await;
        if timeout(grace, board.until(id, has_ended)).await.is_ok() {
            return Ok(true);
        }
        let killed = blocking(move || running.kill()).await;
        match killed {
            Ok(()) | Err(RunningError::Connect { .. }) => board.until(id, has_ended).await,
            Err(error) => return Err(error.into()),
        }
        Ok(true)
    }
}
