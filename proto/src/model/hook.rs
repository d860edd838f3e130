//! Lifecycle hooks: commands that run in a task's container after its start and before its stop.

use serde::{Deserialize, Serialize};

/// A command, with the settings in which it differs from the container's main process.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Hook {
    /// The program and its arguments; never empty.
    pub command: Vec<String>,
    /// `USER[:GROUP]` by name or ID.
    pub user: Option<String>,
    /// An absolute path.
    pub workdir: Option<String>,
    /// Additional variables, as `NAME=value`.
    pub env: Vec<String>,
    /// Whether it has all capabilities.
    pub privileged: bool,
}

/// When hooks run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HookPhase {
    /// After each start. The task is not ready until they succeed.
    PostStart,
    /// Before the stop signal.
    PreStop,
}

impl HookPhase {
    /// Returns the Compose key.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PostStart => "post_start",
            Self::PreStop => "pre_stop",
        }
    }
}
