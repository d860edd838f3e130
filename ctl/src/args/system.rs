//! Arguments of `shoal system` and `shoal completion`.

use super::events::EventsArgs;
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
    /// Remove stopped containers, unused networks, dangling images and unused build cache
    Prune(PruneArgs),
    /// Stream events of the cluster and of this node
    Events(EventsArgs),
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
    /// List each image, container, volume and build cache record
    #[arg(short, long)]
    pub verbose: bool,
}

/// Options of `system prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Remove all unused images, including tagged ones
    #[arg(short, long)]
    pub all: bool,
    /// Also remove unused anonymous volumes and their data
    #[arg(long)]
    pub volumes: bool,
    /// Remove only objects that match a filter: label=KEY[=VALUE], label!=KEY[=VALUE] or until=TIME
    /// (repeatable)
    #[arg(long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub force: bool,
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
    /// The cluster's data path port [default: the cluster's, or 4789 before a join]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1024..))]
    pub data_path_port: Option<u16>,
    /// The WireGuard port of an encrypted cluster [default: the cluster's, or none before a join]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub wireguard_port: Option<u16>,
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
