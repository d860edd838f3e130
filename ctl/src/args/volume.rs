//! Arguments of `shoal volume`.

use super::{
    list::{ListArgs, filter_keys},
    volume_backups::{MoveArgs, RestoreArgs, SnapshotCommand, UpdateArgs},
};
use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use proto::model::Name;
use std::path::PathBuf;

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum VolumeCommand {
    /// List volumes
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Show detailed information about volumes
    Inspect(VolumeInspectArgs),
    /// Create a volume on this node
    Create(CreateArgs),
    /// Remove volumes; the data of services can be undeleted for 48 hours
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Bring back a removed, replaced or moved-from copy of a volume
    Undelete(UndeleteArgs),
    /// Remove anonymous volumes that no container or service uses
    Prune(PruneArgs),
    /// Export the content of a volume as a tar archive
    Export(ExportArgs),
    /// Create a volume, or fill an empty one, from a tar archive
    Import(ImportArgs),
    /// Select the copy of a volume that services use, or set its owner
    Adopt(AdoptArgs),
    /// Set the backup policy or the replication of a volume
    Update(UpdateArgs),
    /// Manage snapshots of volumes
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Restore a volume from a snapshot: in place, on another node or under another name
    Restore(RestoreArgs),
    /// Move a volume and its services to another node
    Move(MoveArgs),
}

/// Options of `volume ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::commands::volume::FILTERS)))]
pub struct LsArgs {
    /// List the volumes of all nodes, with their owners, sizes and last backups; implied with a context
    #[arg(long)]
    pub cluster: bool,
    /// List only retired copies: the removed, replaced and moved-from data that 'volume undelete' brings back
    #[arg(long)]
    pub retired: bool,
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `volume inspect`.
#[derive(Debug, Args)]
pub struct VolumeInspectArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Node of the volumes, by name or ID [default: the connected node; with a context, the only node that has each]
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub node: Option<String>,
    /// Volume names
    #[arg(required = true, value_name = "VOLUME")]
    pub names: Vec<String>,
}

/// Options of `volume create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Set a label on the volume (KEY=VALUE; repeatable)
    #[arg(long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    /// Volume driver: local, or a plugin installed on the node
    #[arg(short, long, value_name = "DRIVER", default_value = "local")]
    pub driver: String,
    /// Set a driver option (repeatable): for local, a filesystem to mount as in mount(8) (type=TYPE,
    /// device=DEVICE, o=OPTIONS); for a plugin, its own options
    #[arg(short, long = "opt", value_name = "OPTION")]
    pub options: Vec<String>,
    /// Volume name [default: random, for an anonymous volume]
    #[arg(value_name = "VOLUME")]
    pub name: Option<String>,
}

/// Options of `volume rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Allow removal on a worker, which cannot check whether a service still needs the volume; with --node or a
    /// context, also remove a lost or unused volume that a service names
    #[arg(short, long)]
    pub force: bool,
    /// Node of the volumes, by name or ID [default: the connected node; with a context, the only node that has each]
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub node: Option<String>,
    /// Volume names
    #[arg(required = true, value_name = "VOLUME")]
    pub names: Vec<String>,
}

/// Options of `volume undelete`.
#[derive(Debug, Args)]
#[command(after_help = "If the volume exists, its services stop, and its present data is retired in turn.")]
pub struct UndeleteArgs {
    /// Node of the retired copy, by name or ID [default: any]
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub node: Option<String>,
    /// Volume names, for the newest retired copy of each, or the names of such copies
    #[arg(value_name = "VOLUME", required = true)]
    pub names: Vec<String>,
}

/// Options of `volume prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Also remove unused named volumes
    #[arg(short, long)]
    pub all: bool,
    /// Remove only volumes that match a filter: label=KEY[=VALUE] or label!=KEY[=VALUE] (repeatable)
    #[arg(long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub force: bool,
}

/// The volume of `volume export` and `volume import`.
#[derive(Debug, Args)]
pub struct TransferTarget {
    /// Node of the volume, by name or ID; required with a context [default: the connected node]
    #[arg(long, value_name = "NODE")]
    pub node: Option<String>,
    /// Volume name
    #[arg(value_name = "VOLUME")]
    pub name: String,
}

/// Options of `volume export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Write to a file, which is replaced only if the export succeeds [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// The volume.
    #[command(flatten)]
    pub target: TransferTarget,
}

/// Options of `volume import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// Read from a tar archive, plain or compressed with gzip, bzip2, xz or zstd [default: stdin]
    #[arg(short, long, value_name = "FILE")]
    pub input: Option<PathBuf>,
    /// Stack that owns the volume [default: the owner of its other copies, or your stack if you are limited to stacks]
    #[arg(long, value_name = "STACK")]
    pub stack: Option<Name>,
    /// The volume.
    #[command(flatten)]
    pub target: TransferTarget,
}

/// Options of `volume adopt`.
#[derive(Debug, Args)]
#[command(after_help = "\
For a replicated volume, this makes the node's copy the primary although it may lack acknowledged
writes, also for the volumes that are mounted with it. Use it only if the other node will not
return, and power that node off first. It keeps its files in its data directory, as
volumes/.replicated/GROUP.diverged-EPOCH.")]
pub struct AdoptArgs {
    /// Node that has the copy, by name or ID
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub node: String,
    /// Make this stack the owner of all copies
    #[arg(long, value_name = "STACK")]
    pub stack: Option<Name>,
    /// Volume name, or the host path of a bind mount
    #[arg(value_name = "VOLUME")]
    pub name: String,
}
