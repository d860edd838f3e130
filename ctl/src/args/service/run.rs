//! Arguments of `shoal service run`.

use clap::Args;

/// Options of `service run`.
#[derive(Debug, Args)]
pub struct ServiceRunArgs {
    /// Forward stdin to the command
    #[arg(short, long)]
    pub interactive: bool,
    /// Allocate a pseudo-terminal (TTY)
    #[arg(short, long)]
    pub tty: bool,
    /// Set an environment variable; NAME alone copies the value from your environment
    #[arg(short, long, value_name = "NAME=VALUE")]
    pub env: Vec<String>,
    /// User to run the command as [default: the service's user]
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub user: Option<String>,
    /// Working directory for the command inside the container
    #[arg(short, long, value_name = "PATH")]
    pub workdir: Option<String>,
    /// Override the service's entrypoint; an empty value removes it
    #[arg(long, value_name = "COMMAND")]
    pub entrypoint: Option<String>,
    /// Service name or ID
    pub service: String,
    /// Command to run, with its arguments [default: the service's command]
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}
