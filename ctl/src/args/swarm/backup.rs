//! Arguments of `shoal swarm backup`, which backs up and restores the cluster state.

use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Create a backup now, in a file or in every manager's backup directory
    Create(CreateArgs),
    /// List the backups on this node
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Verify a backup by restoring it into a temporary directory
    Verify(VerifyArgs),
    /// Restore a cluster from a backup, with this node as its only manager
    ///
    /// Nodes reconnect if this node has the address of a manager that they know. Their containers keep
    /// running; containers that are not in the backup are stopped after ten minutes.
    Restore(RestoreArgs),
    /// Print the backup encryption key; store it outside the cluster
    Key,
}

/// Options of `swarm backup create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Include the content of the images that the cluster stores, not only their names; requires FILE
    #[arg(long, requires = "file")]
    pub with_images: bool,
    /// File to write the backup to [default: every manager writes to its own backup directory]
    pub file: Option<String>,
}

/// Options of `swarm backup ls`.
#[derive(Debug, Args)]
pub struct LsArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print only the backup files
    #[arg(short, long)]
    pub quiet: bool,
}

/// Options of `swarm backup verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Backup key options.
    #[command(flatten)]
    pub key: KeyArgs,
    /// Backup file
    pub file: String,
}

/// Options of `swarm backup restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// Backup key options.
    #[command(flatten)]
    pub key: KeyArgs,
    /// Address advertised to other nodes (ADDRESS[:PORT]) [default: detected by the daemon]
    #[arg(long, value_name = "ADDRESS")]
    pub advertise_addr: Option<String>,
    /// Listen address for cluster traffic (ADDRESS[:PORT]) [default: 0.0.0.0:2377]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_addr: Option<String>,
    /// Address for container traffic from other nodes [default: the advertised address]
    #[arg(long, value_name = "ADDRESS")]
    pub data_path_addr: Option<String>,
    /// Backup file
    pub file: String,
}

/// Source of the backup key. The key is never an argument, because other local users could read it.
#[derive(Debug, Default, Args)]
pub struct KeyArgs {
    /// File containing the key from 'shoal swarm backup key', or '-' for stdin [default: the key in
    /// $SHOAL_BACKUP_KEY]
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<String>,
}
