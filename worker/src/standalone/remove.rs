//! Removes containers.

use super::{StandaloneContainers, StandaloneError, Stop, name_of, stop::Cause};
use proto::{blocking, model::Task};
use worker_core::{
    agent::LocalCommand,
    own_task::{is_active, is_own},
};

/// How to remove a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Removal {
    /// Whether it is killed if it runs.
    pub force: bool,
    /// Whether its anonymous volumes are removed too.
    pub volumes: bool,
}

impl StandaloneContainers {
    /// Removes a container with its logs, and waits until its name is free.
    ///
    /// A service's task can only be killed, with `force`. Its container stays for as long as the service keeps its history.
    pub async fn remove(&self, task: &Task, removal: Removal) -> Result<(), StandaloneError> {
        if !is_own(task) && !removal.force {
            return Err(StandaloneError::OfService(name_of(task)));
        }
        if !is_own(task) {
            return self.halt(task, Stop::KILL, Cause::User).await.map(drop);
        }
        loop {
            match self.remove_or_kill(task, removal).await {
                Ok(false) => {}
                // A `--rm` container may have been removed meanwhile.
                Ok(true) | Err(StandaloneError::Find(_)) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Removes a container that is not active and returns `true`, or kills an active one.
    async fn remove_or_kill(&self, task: &Task, removal: Removal) -> Result<bool, StandaloneError> {
        let lock = self.lock(task.id).await;
        let own = self.record(task.id).await?;
        let task = self.current(task.id)?;
        let is_restarting = own.lifecycle.restart_delay(own.options.restart, &task).is_some();
        if !removal.force && (is_active(&task) || is_restarting) {
            let running = if self.0.node.runs.is_paused(task.id) { "paused" } else { "running" };
            let state = if is_restarting { "restarting" } else { running };
            return Err(StandaloneError::Running { name: name_of(&task), state });
        }
        if is_active(&task) {
            drop(lock);
            return self.halt(&task, Stop::KILL, Cause::User).await.map(|_| false);
        }
        self.destroy(task, removal.volumes || own.remove_when_ended).await.map(|()| true)
    }

    /// Removes a container that is not active. The caller holds its lock.
    pub(super) async fn destroy(&self, task: Task, with_volumes: bool) -> Result<(), StandaloneError> {
        let (node, id) = (self.0.node.clone(), task.id);
        if with_volumes {
            blocking(move || node.volumes.remove_anonymous(&task, &node.ledger)).await;
        } else {
            blocking(move || node.volumes.keep_of_task(id)).await?;
        }
        self.return_leases_of(id, |_| true).await;
        self.wish(LocalCommand::Remove(id)).await?;
        self.0.board.until(id, |state| state.is_none()).await;
        Ok(())
    }
}
