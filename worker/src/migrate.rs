//! Migrations of a node's data directory. They are idempotent, and run before the agent.

use crate::storage::volumes::Volumes;
use proto::{
    blocking,
    error_chain::Chain,
    model::{Task, TaskId},
};
use tracing::warn;

/// Migrates the data of the `standalone` containers and of the `running` tasks.
pub(crate) async fn run(volumes: &Volumes, standalone: Vec<TaskId>, running: Vec<Task>) {
    mark_host_directories(volumes.clone(), running);
    let volumes = volumes.clone();
    blocking(move || {
        for task in standalone {
            // Only this container is affected: its start and its removal retry, and fail with the cause.
            if let Err(error) = volumes.keep_of_task(task) {
                warn!(%task, error = %Chain(&error), "cannot migrate anonymous volumes");
            }
        }
    })
    .await;
}

/// Adds the marks that versions before 0.4 did not write. The thread is detached, because a network mount may hang.
fn mark_host_directories(volumes: Volumes, running: Vec<Task>) {
    std::thread::spawn(move || {
        for task in running {
            if let Err(error) = volumes.mark_directories(&task, true) {
                warn!(task = %task.id, error = %Chain(&error), "cannot mark a host directory");
            }
        }
    });
}
