//! Migrations of a node's data directory. They are idempotent, and run before the agent.

use crate::{error::WorkerError, storage::volumes::Volumes};
use proto::{
    blocking,
    error_chain::Chain,
    model::{Task, TaskId},
};
use tracing::warn;

/// Migrates the data of the `standalone` containers and of the `running` tasks.
pub(crate) async fn run(
    volumes: &Volumes,
    standalone: Vec<TaskId>,
    running: Vec<Task>,
) -> Result<(), WorkerError> {
    mark_host_directories(volumes.clone(), running);
    // A container must not start before this, or it would get empty volumes.
    let volumes = volumes.clone();
    blocking(move || standalone.into_iter().try_for_each(|id| volumes.keep_of_task(id)))
        .await
        .map_err(WorkerError::Migrate)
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
