//! Acts on the exits of standalone containers: removes those with `--rm`, and applies restart policies.

use super::{StandaloneContainers, StandaloneError};
use crate::ledger::OwnTask;
use proto::{
    error_chain::Chain,
    model::{DesiredState, Task, TaskId},
};
use std::collections::BTreeSet;
use tokio::{task::JoinSet, time::sleep};
use tracing::{info, warn};
use worker_core::{lifecycle::Trigger, own_task::run_number};

/// A run that has ended: the container and the run number.
type Exit = (TaskId, u64);

impl StandaloneContainers {
    /// Handles every exit, including those from before this agent started. Runs until it is dropped.
    ///
    /// `is_daemon_start` is true for the first agent of a daemon process, which also starts stopped `always` containers.
    pub(crate) async fn supervise(&self, mut is_daemon_start: bool) {
        let mut changes = self.0.board.changes();
        let (mut handled, mut jobs) = (BTreeSet::new(), JoinSet::new());
        loop {
            changes.mark_unchanged();
            while jobs.try_join_next().is_some() {}
            let exits: BTreeSet<Exit> = self.0.board.with_own(|tasks| {
                let ended = tasks.iter().filter(|task| task.status.state.is_terminal());
                ended.map(|task| (task.id, run_number(task))).collect()
            });
            for exit in exits.difference(&handled) {
                jobs.spawn(self.clone().handle_exit(*exit, is_daemon_start));
            }
            (handled, is_daemon_start) = (exits, false);
            // Fails only when the sender is gone, which `self` holds.
            let _ = changes.changed().await;
        }
    }

    async fn handle_exit(self, exit: Exit, is_daemon_start: bool) {
        match self.remove_or_restart(exit, is_daemon_start).await {
            Ok(()) | Err(StandaloneError::Find(_) | StandaloneError::Ended) => {}
            Err(error) => {
                let error = Chain(&error).to_string();
                warn!(task = %exit.0, error, "cannot remove or restart exited container; retrying at next daemon start");
            }
        }
    }

    async fn remove_or_restart(&self, exit: Exit, is_daemon_start: bool) -> Result<(), StandaloneError> {
        let lock = self.lock(exit.0).await;
        let Some((task, own)) = self.still_exited(exit).await? else { return Ok(()) };
        if own.remove_when_ended {
            drop(lock);
            return self.auto_remove(exit).await;
        }
        if is_daemon_start && own.lifecycle.starts_with_daemon(own.options.restart, &task) {
            info!(container = %task.spec.name, "starting container with the daemon");
            return self.launch(&task, &own, Trigger::DaemonStart).await;
        }
        let Some(delay) = own.lifecycle.restart_delay(own.options.restart, &task) else { return Ok(()) };
        drop(lock);
        sleep(delay).await;
        let _lock = self.lock(exit.0).await;
        // A user may have stopped, updated, started or removed it meanwhile.
        let Some((task, own)) = self.still_exited(exit).await? else { return Ok(()) };
        if own.lifecycle.restart_delay(own.options.restart, &task).is_none() {
            return Ok(());
        }
        info!(container = %task.spec.name, ?delay, "restarting container");
        self.launch(&task, &own, Trigger::Policy(delay)).await
    }

    /// Removes a `--rm` container once no client reads its output, unless it is restarted first.
    async fn auto_remove(&self, exit: Exit) -> Result<(), StandaloneError> {
        let mut changes = self.0.board.changes();
        loop {
            changes.mark_unchanged();
            let lock = self.lock(exit.0).await;
            let Some(task) = self.task_of(exit) else { return Ok(()) };
            if !self.0.board.is_read(task.id) {
                return self.destroy(task, true).await;
            }
            drop(lock);
            // Fails only when the sender is gone, which `self` holds.
            let _ = changes.changed().await;
        }
    }

    async fn still_exited(&self, exit: Exit) -> Result<Option<(Task, OwnTask)>, StandaloneError> {
        let Some(task) = self.task_of(exit) else { return Ok(None) };
        Ok(Some((task, self.record(exit.0).await?)))
    }

    /// Returns the container's task, unless another run or its removal has begun.
    fn task_of(&self, (id, run): Exit) -> Option<Task> {
        self.0
            .board
            .own_task(id)
            .filter(|task| run_number(task) == run && task.desired != DesiredState::Remove)
    }
}
