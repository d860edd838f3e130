//! `shoal volume`: the named volumes of the node that is asked.

use super::list::ListArgs;
use clap::{Args, Subcommand};

/// The verbs.
#[derive(Debug, Subcommand)]
pub enum VolumeCommand {
    /// List volumes
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Show everything about volumes
    Inspect(VolumeInspectArgs),
    /// Make a volume, which services of this node find by its name
    Create(CreateArgs),
    /// Remove volumes with all that is in them
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Remove the volumes without names of their own that no task and no service needs
    Prune(PruneArgs),
}

/// Options of `volume ls`.
#[derive(Debug, Args)]
pub struct LsArgs {
    /// Options of every list. Filters: dangling, driver, label, name.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `volume inspect`.
#[derive(Debug, Args)]
pub struct VolumeInspectArgs {
    /// 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Volumes by name
    #[arg(required = true, value_name = "VOLUME")]
    pub names: Vec<String>,
}

/// Options of `volume create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Label (KEY=VALUE; may be repeated)
    #[arg(long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    /// Whose volume it is: local (this node's own), or a plugin of the node
    #[arg(short, long, value_name = "DRIVER", default_value = "local")]
    pub driver: String,
    /// What it shows instead of a folder, as mount(8) has it (type=TYPE, device=DEVICE, o=OPTIONS), or what its plugin is told;
    /// may be repeated
    #[arg(short, long = "opt", value_name = "OPTION")]
    pub options: Vec<String>,
    /// Its name
    #[arg(value_name = "VOLUME")]
    pub name: String,
}

/// Options of `volume rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Also on a worker, which can't tell whether a service will need the volume
    #[arg(short, long)]
    pub force: bool,
    /// Volumes by name
    #[arg(required = true, value_name = "VOLUME")]
    pub names: Vec<String>,
}

/// Options of `volume prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Also those that somebody has named
    #[arg(short, long)]
    pub all: bool,
    /// Only volumes that match (label=KEY[=VALUE], label!=KEY[=VALUE]; may be repeated)
    #[arg(long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Do not ask
    #[arg(short, long)]
    pub force: bool,
}
