//! Options for the container's main process, and Windows-only options.

use clap::{ArgAction, Args};

/// Options for the container's main process.
#[derive(Debug, Default, Args)]
pub struct ProcessArgs {
    /// Run a minimal init as PID 1 in each container to forward signals and reap zombie processes
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub init: Option<bool>,
    /// Allocate a pseudo-terminal (TTY) for each container; its output goes to the log
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub tty: Option<bool>,
    /// Keep the containers' stdin open for 'shoal attach'
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub interactive: Option<bool>,
    /// Windows only; accepted for Docker compatibility.
    #[arg(long, hide = true)]
    pub credential_spec: Option<String>,
    /// Windows only; accepted for Docker compatibility.
    #[arg(long, hide = true)]
    pub isolation: Option<String>,
}
