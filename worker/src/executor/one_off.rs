//! Tracks the clients of one-off tasks, which start once a client is attached, and stop when none is left.

use proto::model::TaskId;
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::timeout};

/// How long a prepared task waits for its client.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(30);

/// The client of a one-off task went away before the start.
#[derive(Debug, thiserror::Error)]
#[error("no client attached within {ATTACH_TIMEOUT:?}: repeat `shoal service run`")]
pub(crate) struct NoClient;

/// The task of each attached client. Clones share the list.
#[derive(Debug, Clone)]
pub(crate) struct OneOffClients(Arc<watch::Sender<Vec<TaskId>>>);

/// Counts as an attached client until it is dropped.
pub(crate) struct ClientGuard {
    clients: OneOffClients,
    task: TaskId,
}

impl Default for OneOffClients {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(Vec::new())))
    }
}

impl OneOffClients {
    /// Registers a client.
    pub(crate) fn attach(&self, task: TaskId) -> ClientGuard {
        self.0.send_modify(|tasks| tasks.push(task));
        ClientGuard { clients: self.clone(), task }
    }

    /// Waits until a task has a client.
    pub(crate) async fn attached(&self, task: TaskId) -> Result<(), NoClient> {
        timeout(ATTACH_TIMEOUT, self.until(task, true)).await.map_err(|_| NoClient)
    }

    /// Waits until a task has no client.
    pub(crate) async fn detached(&self, task: TaskId) {
        self.until(task, false).await;
    }

    async fn until(&self, task: TaskId, has_client: bool) {
        let mut changes = self.0.subscribe();
        // Fails only when the sender is gone, which `self` holds.
        let _ = changes.wait_for(|tasks| tasks.contains(&task) == has_client).await;
    }
}

impl Drop for ClientGuard {
    fn drop(&mut self) {
        self.clients.0.send_modify(|tasks| {
            if let Some(index) = tasks.iter().position(|task| *task == self.task) {
                tasks.swap_remove(index);
            }
        });
    }
}
