//! Arguments of the `shoal volume` commands for backup policies, snapshots, restores and moves.

use clap::{ArgGroup, Args, Subcommand, builder::NonEmptyStringValueParser};
use std::path::PathBuf;

/// Options of `volume update`.
#[derive(Debug, Args)]
#[command(after_help = "\
The backup options replace the volume's whole backup policy, and restart no task. A change of
replication converts the volume and those that are mounted with it, and restarts their tasks once.")]
#[command(group = ArgGroup::new("policy").args(["backup", "replication"]).required(true).multiple(true))]
pub struct UpdateArgs {
    /// Backup policy: a cron expression, optionally followed by comma-separated keep=DURATION, copies=N, mode=MODE,
    /// max-pause=DURATION and service=SERVICE; 'off' for no scheduled snapshots; or 'default' for the cluster's policy
    #[arg(long, value_name = "POLICY")]
    pub backup: Option<String>,
    /// Shell command whose output is stored with mode=dump; it runs in the service's task
    #[arg(long, value_name = "COMMAND", requires = "backup", value_parser = NonEmptyStringValueParser::new())]
    pub backup_command: Option<String>,
    /// Shell command to run in the service's task before the data is captured
    #[arg(long, value_name = "COMMAND", requires = "backup", value_parser = NonEmptyStringValueParser::new())]
    pub backup_before: Option<String>,
    /// Shell command to run in the service's task after the data is captured
    #[arg(long, value_name = "COMMAND", requires = "backup", value_parser = NonEmptyStringValueParser::new())]
    pub backup_after: Option<String>,
    /// Mirror the volume to a standby node, which takes over if its node fails; 'default' follows the cluster's setting
    #[arg(long, value_name = "MODE", value_parser = ["on", "off", "default"])]
    pub replication: Option<String>,
    /// Return immediately instead of waiting for --replication to complete
    #[arg(short, long)]
    pub detach: bool,
    /// Volume name
    #[arg(value_name = "VOLUME", value_parser = NonEmptyStringValueParser::new())]
    pub name: String,
}

/// Subcommands of `volume snapshot`.
#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Take a snapshot, wait for its copies, and print its ID
    Create(CreateArgs),
    /// List snapshots, including those of removed volumes
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Remove snapshots from all nodes and the bucket
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Check the stored snapshots of a volume for damage
    Verify(SnapshotVolume),
}

/// The volume of a snapshot command.
#[derive(Debug, Args)]
pub struct SnapshotVolume {
    /// Node of the volume, by name or ID; required if several nodes have the name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub node: Option<String>,
    /// Volume name
    #[arg(value_name = "VOLUME", value_parser = NonEmptyStringValueParser::new())]
    pub name: String,
}

/// Options of `volume snapshot create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// How to capture the data: freeze, stop, dump or live [default: the policy's mode, or freeze]
    #[arg(long, value_name = "MODE")]
    pub mode: Option<String>,
    /// The volume.
    #[command(flatten)]
    pub volume: SnapshotVolume,
}

/// Options of `volume snapshot ls`.
#[derive(Debug, Args)]
pub struct LsArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print only IDs
    #[arg(short, long)]
    pub quiet: bool,
    /// Volume name [default: all volumes]
    #[arg(value_name = "VOLUME", value_parser = NonEmptyStringValueParser::new())]
    pub name: Option<String>,
}

/// Options of `volume snapshot rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Remove all snapshots of the volume
    #[arg(long, conflicts_with = "snapshots")]
    pub all: bool,
    /// The volume.
    #[command(flatten)]
    pub volume: SnapshotVolume,
    /// Snapshot IDs, or their prefixes
    #[arg(value_name = "SNAPSHOT", required_unless_present = "all")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub snapshots: Vec<String>,
}

/// Options of `volume restore`.
#[derive(Debug, Args)]
#[command(after_help = "\
The services that use the volume stop while its data is switched. The replaced data is kept as
another volume, to which --undo returns.")]
pub struct RestoreArgs {
    /// Snapshot ID, or its prefix [default: the newest]
    #[arg(long, value_name = "SNAPSHOT", value_parser = NonEmptyStringValueParser::new())]
    pub snapshot: Option<String>,
    /// Restore into a new volume, and leave the original and its services unchanged
    #[arg(long = "as", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub new_name: Option<String>,
    /// Stack that owns the new volume [default: that of the original]
    #[arg(long, value_name = "STACK", requires = "new_name", value_parser = NonEmptyStringValueParser::new())]
    pub stack: Option<String>,
    /// Return to the data that the last restore replaced
    #[arg(long, conflicts_with_all = ["snapshot", "new_name", "stack", "node", "output"])]
    pub undo: bool,
    /// Node to restore on, by name or ID [default: the volume's node or, if that was removed, one that fits its services]
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub node: Option<String>,
    /// If the volume's node is down, restore on one that fits its services
    #[arg(long, conflicts_with_all = ["node", "undo", "output"])]
    pub any_node: bool,
    /// Node of the volume, by name or ID; required if several nodes have the name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub from: Option<String>,
    /// Change no volume, and write the snapshot to a file, or '-' for stdout: a dump as it is, files as a tar archive
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["new_name", "stack", "node"])]
    pub output: Option<PathBuf>,
    /// Volume name
    #[arg(value_name = "VOLUME", value_parser = NonEmptyStringValueParser::new())]
    pub name: String,
}

/// Options of `volume move`.
#[derive(Debug, Args)]
#[command(after_help = "\
The data is copied while the services run, and they stop only for the last changes. Volumes that
are mounted together move together.")]
pub struct MoveArgs {
    /// Node of the volume, by name or ID; required if several nodes have the name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub from: Option<String>,
    /// Volume name
    #[arg(value_name = "VOLUME", value_parser = NonEmptyStringValueParser::new())]
    pub name: String,
    /// Destination node, by name or ID
    #[arg(value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub node: String,
}

#[cfg(test)]
mod tests {
    use crate::{args::Cli, parse::words};
    use clap::{Parser, error::ErrorKind};

    #[test]
    fn an_empty_or_conflicting_argument_never_selects_a_default() {
        for (line, kind) in [
            ("update --backup off ''", ErrorKind::InvalidValue),
            ("update db", ErrorKind::MissingRequiredArgument),
            ("update --replication yes db", ErrorKind::InvalidValue),
            ("update --replication on --backup-before sync db", ErrorKind::MissingRequiredArgument),
            ("restore --as '' db", ErrorKind::InvalidValue),
            ("restore --snapshot '' db", ErrorKind::InvalidValue),
            ("restore --as copy -o db.tar db", ErrorKind::ArgumentConflict),
            ("restore --undo --snapshot 1a2b db", ErrorKind::ArgumentConflict),
            ("restore --stack staging db", ErrorKind::MissingRequiredArgument),
            ("snapshot rm db", ErrorKind::MissingRequiredArgument),
            ("snapshot rm db ''", ErrorKind::InvalidValue),
            ("snapshot rm --all db 1a2b", ErrorKind::ArgumentConflict),
        ] {
            let words = words::split(&format!("shoal volume {line}")).unwrap();
            assert_eq!(Cli::try_parse_from(words).unwrap_err().kind(), kind, "{line}");
        }
    }
}
