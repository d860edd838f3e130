//! Arguments of `shoal exec`.

use clap::Args;

/// Options of `exec`.
#[derive(Debug, Args)]
pub struct ExecArgs {
    /// Forward stdin to the command
    #[arg(short, long)]
    pub interactive: bool,
    /// Allocate a pseudo-terminal (TTY)
    #[arg(short, long)]
    pub tty: bool,
    /// Run the command in the background
    #[arg(short, long, conflicts_with = "interactive")]
    pub detach: bool,
    /// Set an environment variable; NAME alone copies the value from your environment
    #[arg(short, long, value_name = "NAME=VALUE")]
    pub env: Vec<String>,
    /// Read environment variables from a file (repeatable)
    #[arg(long = "env-file", value_name = "FILE")]
    pub env_files: Vec<String>,
    /// User to run the command as [default: the container's user]
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub user: Option<String>,
    /// Working directory for the command inside the container
    #[arg(short, long, value_name = "PATH")]
    pub workdir: Option<String>,
    /// Run the command with full root privileges on the node
    #[arg(long)]
    pub privileged: bool,
    /// Key sequence that detaches and leaves the command running [default: ctrl-p,ctrl-q]
    #[arg(long, value_name = "KEYS")]
    pub detach_keys: Option<String>,
    /// Container on this node, or a service, slot (SERVICE.SLOT) or task on any node
    pub target: String,
    /// Command to run, with its arguments
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}
