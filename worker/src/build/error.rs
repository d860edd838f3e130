//! The errors of running a build's command.

use proto::error_chain::Chain;
use std::error::Error;

/// The reason why a command has no exit code. Each message includes its causes.
#[derive(Debug, thiserror::Error)]
pub enum BuildRunError {
    /// The command was canceled.
    #[error("the build was canceled")]
    Canceled,
    /// The worker is shutting down.
    #[error("the node's daemon is stopping or leaving its cluster: retry the build")]
    Stopping,
    /// The node is under disk or memory pressure.
    #[error("cannot run a build step on this node: {0}")]
    Pressure(String),
    /// The command has used the disk's reserve.
    #[error(
        "the command filled the node's disk, and was stopped: free space with `shoal builder prune` and `shoal image prune`"
    )]
    DiskFull,
    /// The container or its program cannot be started.
    #[error("{0}")]
    Start(String),
    /// The kernel killed a process at the memory limit, or because the node ran out of memory.
    #[error(
        "the command ran out of memory (limit: {} MiB): raise --memory, or add swap or memory to the node",
        .limit_bytes >> 20
    )]
    OutOfMemory {
        /// The container's limit.
        limit_bytes: u64,
    },
    /// The container's exit status is unknown.
    #[error("cannot read the command's exit status: {0}")]
    Lost(String),
    /// The command's changes cannot be moved to the output directory.
    #[error("cannot store the command's layer: {0}")]
    Layer(String),
}

impl BuildRunError {
    pub(super) fn start(error: impl Error + 'static) -> Self {
        Self::Start(Chain(&error).to_string())
    }
}
