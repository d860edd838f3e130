//! Arguments of `shoal system` and `shoal completion`.

use clap::{Args, Subcommand};
use clap_complete::Shell;
use std::path::PathBuf;

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum SystemCommand {
    /// Show information about this node
    Info(InfoArgs),
    /// Show the client and daemon versions
    Version(VersionArgs),
    /// Show the disk usage of this node
    Df(DfArgs),
    /// Check that this machine meets the requirements for a node
    Check(CheckArgs),
    /// Proxy stdin and stdout to the Docker API socket (used by DOCKER_HOST=ssh://USER@HOST)
    DialStdio,
}

/// Options of `system info`.
#[derive(Debug, Args)]
pub struct InfoArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
}

/// Options of `system version`.
#[derive(Debug, Args)]
pub struct VersionArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
}

/// Options of `system df`.
#[derive(Debug, Args)]
pub struct DfArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
}

/// Options of `system check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Data directory that the daemon will use
    #[arg(long, value_name = "DIR", default_value = "/var/lib/shoal")]
    pub data_dir: PathBuf,
    /// Address that the node will listen on (ADDRESS[:PORT]) [default: 0.0.0.0:2377]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_addr: Option<String>,
    /// Output format for each check: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
}

/// Options of `completion`.
#[derive(Debug, Args)]
pub struct CompletionArgs {
    /// Shell to generate the completion script for
    pub shell: Shell,
}
