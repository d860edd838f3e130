//! Runs the commands of image builds in containers.
//!
//! These containers are confined like tasks, but are not in the task store: no list or event shows them, and the next daemon
//! removes them as orphans. Their shim kills them when the daemon exits.
//!
//! ```text
//! <run>/builds/<id>/   hosts, resolv.conf, secrets, scripts and sockets of one command, in memory
//! ```

mod command;
mod error;
mod execution;
mod mounts;
mod network;
mod spec;
mod unmap;

pub use command::{BuildCommand, BuildMount, BuildNetwork, BuildOutput, BuildSettings};
pub use error::BuildRunError;
pub(crate) use unmap::unmap_xattr;

use crate::executor::Node;
use execution::Execution;
use proto::model::TaskId;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::warn;

/// The subdirectory of the run directory.
const DIRECTORY: &str = "builds";
/// The time that a stopping daemon waits for build containers to be removed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs commands for the image builder.
#[derive(Clone)]
pub struct BuildRunner {
    node: Arc<Node>,
    directory: PathBuf,
    executions: TaskTracker,
    stopping: CancellationToken,
}

impl BuildRunner {
    pub(crate) fn new(node: Arc<Node>, run_dir: &Path) -> Self {
        // A shim has another working directory.
        let directory = std::path::absolute(run_dir).unwrap_or_else(|_| run_dir.into()).join(DIRECTORY);
        Self { node, directory, executions: TaskTracker::new(), stopping: CancellationToken::new() }
    }

    /// Returns a warning if commands with these settings run without a memory limit.
    pub fn memory_warning(&self, settings: &BuildSettings) -> Option<&'static str> {
        (settings.memory_bytes.is_none() && !self.node.runtime.has_memory_controller()).then_some(
            "the build has no memory limit, because the node has no memory cgroup controller: add cgroup_enable=memory to its \
             kernel command line",
        )
    }

    /// Runs a command and returns its exit code. The command blocks while `output` is full.
    ///
    /// When this returns, the container is gone. Dropping the future cancels the command, which is then cleaned up in the
    /// background.
    pub async fn run(
        &self,
        command: BuildCommand,
        output: mpsc::Sender<BuildOutput>,
        cancel: &CancellationToken,
    ) -> Result<i32, BuildRunError> {
        let mut bits = [0; 16];
        getrandom::fill(&mut bits).map_err(|error| BuildRunError::Start(error.to_string()))?;
        let id = TaskId::from_bits(u128::from_ne_bytes(bits));
        let abort = self.stopping.child_token();
        let _abort_on_drop = abort.clone().drop_guard();
        let directory = self.directory.join(id.to_string());
        let execution = Execution { id, node: self.node.clone(), directory, cancel: abort.clone() };
        let (sender, mut result) = oneshot::channel();
        self.executions.spawn(execution.run(command, output, sender));
        let result = tokio::select! {
            result = &mut result => result,
            () = cancel.cancelled() => {
                abort.cancel();
                result.await
            }
        };
        match result {
            Ok(Err(BuildRunError::Canceled)) if self.stopping.is_cancelled() => Err(BuildRunError::Stopping),
            Ok(result) => result,
            Err(_) => Err(BuildRunError::Stopping),
        }
    }

    /// Cancels all commands, also later ones, and waits for their cleanup.
    pub(crate) async fn stop(&self) {
        self.stopping.cancel();
        self.executions.close();
        if timeout(STOP_TIMEOUT, self.executions.wait()).await.is_err() {
            warn!("build containers still exist after {STOP_TIMEOUT:?}; removing them at next start");
        }
    }
}

/// Removes the in-memory files of an earlier daemon's commands.
pub(crate) fn remove_files(run_dir: &Path) {
    if let Err(error) = worker_files::remove_tree(&run_dir.join(DIRECTORY)) {
        warn!(%error, "cannot remove the files of interrupted builds");
    }
}
