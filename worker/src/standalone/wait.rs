//! Waits for the exit or the removal of a standalone container.

use super::{StandaloneContainers, StandaloneError, start::NOT_RUN};
use crate::board::Observed;
use proto::{
    model::{Task, TaskStatus, Timestamp},
    wire::WaitContainerResponse,
};
use std::future::pending;
use worker_core::{
    lifecycle::{FinishedRun, start_error},
    own_task::{is_active, is_made_only},
};

/// What to wait for. An exit ends the wait even if the container is restarted at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitCondition {
    /// The next exit of a running or restarting container. Any other container satisfies it at once.
    NotRunning,
    /// Like [`Self::NotRunning`], but also waits for a container that was never started.
    HasExited,
    /// The first exit after this time.
    ExitAfter(Timestamp),
    /// The container's removal.
    Removed,
}

impl StandaloneContainers {
    /// Waits for a condition, and returns the container's exit code. It is zero if the container was never started.
    /// Fails if the agent ends first.
    pub async fn wait(
        &self,
        task: &Task,
        condition: WaitCondition,
    ) -> Result<WaitContainerResponse, StandaloneError> {
        tokio::select! {
            biased;
            exit = self.until_exit(task, condition) => Ok(exit),
            () = self.0.board.closed() => Err(StandaloneError::Ended),
        }
    }

    async fn until_exit(&self, task: &Task, condition: WaitCondition) -> WaitContainerResponse {
        // A `--rm` container may be gone already.
        let Some(Observed { task, mut run, mut status }) = self.0.board.observe(task.id) else {
            return response(&task.status);
        };
        let ended = match condition {
            WaitCondition::Removed => {
                while status.changed().await.is_ok() {}
                None
            }
            WaitCondition::ExitAfter(time) if task.status.state.is_terminal() && task.status.at > time => {
                Some(task.status)
            }
            WaitCondition::ExitAfter(time) => {
                let previous = self.record(task.id).await.ok().and_then(|own| own.lifecycle.previous);
                if let Some(previous) = previous.filter(|previous| previous.finished_at > time) {
                    return WaitContainerResponse { code: previous.exit.code, error: String::new() };
                }
                run.ended().await
            }
            WaitCondition::HasExited if is_made_only(&task) => run.ended().await,
            WaitCondition::NotRunning | WaitCondition::HasExited if is_active(&task) => run.ended().await,
            WaitCondition::NotRunning | WaitCondition::HasExited => tokio::select! {
                biased;
                ended = run.ended() => ended,
                () = self.until_no_restart(&task) => None,
            },
        };
        response(&ended.unwrap_or_else(|| status.borrow().clone()))
    }

    /// Waits until no restart follows the run in `task`, which has ended. Never completes once a restart has begun.
    async fn until_no_restart(&self, task: &Task) {
        let mut changes = self.0.board.changes();
        loop {
            changes.mark_unchanged();
            let own = match self.record(task.id).await {
                Ok(own) => own,
                // The task store is closed, so only the next agent knows whether a restart follows.
                Err(_) if self.0.board.is_closed() => return pending().await,
                Err(_) => return,
            };
            let is_restarted = self.0.board.own_task(task.id).is_some_and(|now| is_active(&now));
            if !is_restarted && own.lifecycle.restart_delay(own.options.restart, task).is_none() {
                return;
            }
            // Fails only when the sender is gone, which `self` holds.
            let _ = changes.changed().await;
        }
    }
}

fn response(status: &TaskStatus) -> WaitContainerResponse {
    match start_error(status) {
        Some(error) => WaitContainerResponse {
            code: status.exit.map_or(NOT_RUN, |exit| exit.code),
            error: error.to_owned(),
        },
        None => WaitContainerResponse {
            code: FinishedRun::of(status).map_or(0, |run| run.exit.code),
            error: String::new(),
        },
    }
}
