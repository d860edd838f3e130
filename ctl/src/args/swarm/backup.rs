//! Arguments of `shoal swarm backup`, which backs up and restores the cluster state.

use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Create a backup now, in a file, or in every manager's backup directory and the bucket
    Create(CreateArgs),
    /// List the backups on this node
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Verify a backup by restoring it into a temporary directory
    Verify(VerifyArgs),
    /// Restore a cluster from a backup, with this node as its only manager
    ///
    /// Nodes reconnect if this node has the address of a manager that they know. Their containers keep
    /// running; containers that are not in the backup are stopped after ten minutes. A cluster that is
    /// restored from a bucket is in standby until 'shoal swarm backup resume'.
    Restore(Box<RestoreArgs>),
    /// Print the backup encryption key; store it outside the cluster
    Key,
    /// Manage the S3-compatible bucket that stores the cluster state, images and volume snapshots
    #[command(subcommand)]
    Target(TargetCommand),
    /// Manage the worker that holds the backups of the cluster state and their key, and can replace a lost manager
    #[command(subcommand)]
    Holder(HolderCommand),
    /// End the standby after a restore from a bucket; the original cluster must no longer use the bucket
    Resume(ResumeArgs),
}

/// Subcommands of `swarm backup holder`.
#[derive(Debug, Subcommand)]
pub enum HolderCommand {
    /// Copy the cluster state to a worker after each change; that worker can then read all secrets
    Set(HolderSetArgs),
    /// Make the holder erase the backups and the key
    #[command(visible_alias = "remove")]
    Rm,
    /// Show the holder, and when the cluster state was last copied to it
    Show,
}

/// Options of `swarm backup holder set`.
#[derive(Debug, Args)]
pub struct HolderSetArgs {
    /// Node name or ID
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub node: String,
}

/// Subcommands of `swarm backup target`.
#[derive(Debug, Subcommand)]
pub enum TargetCommand {
    /// Set the bucket or its credentials, and copy the cluster state to it
    Set(TargetSetArgs),
    /// Stop using the bucket, and leave its content
    #[command(visible_alias = "remove")]
    Rm,
    /// Show the bucket, and when the cluster state was last copied to it
    Show,
}

/// Options of `swarm backup target set`.
#[derive(Debug, Args)]
pub struct TargetSetArgs {
    /// Download about this much of the volumes' snapshots a day to check them, such as 1G; 0 checks only their structure
    /// [default: the current limit, or a seventh]
    #[arg(long, value_name = "BYTES", value_parser = proto::byte_size::parse)]
    pub verify_limit: Option<u64>,
    /// Bucket options.
    #[command(flatten)]
    pub bucket: BucketArgs,
    /// The bucket.
    #[arg(requires = "access_key", help = "Bucket URL (s3:https://HOST/BUCKET[/PREFIX])")]
    pub url: String,
}

/// Access to a bucket. The secret key is never an argument, because other local users could read it.
#[derive(Debug, Args)]
pub struct BucketArgs {
    /// Access key ID for the bucket
    #[arg(long, value_name = "ID", requires = "secret_key_stdin")]
    pub access_key: Option<String>,
    /// Read the secret access key from stdin
    #[arg(long, requires = "access_key")]
    pub secret_key_stdin: bool,
    /// Region of the bucket [default: detected]
    #[arg(long, requires = "access_key")]
    pub region: Option<String>,
    /// PEM file with the CA certificates of the bucket's server [default: the system's]
    #[arg(long, value_name = "FILE", requires = "access_key")]
    pub ca_file: Option<String>,
}

/// Options of `swarm backup resume`.
#[derive(Debug, Args)]
pub struct ResumeArgs {
    /// Only end the hold of 'restore --hold', and stay in standby
    #[arg(long)]
    pub services: bool,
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
    /// Bucket options.
    #[command(flatten)]
    pub bucket: BucketArgs,
    /// Remove the backup's nodes without contacting them, and restore their volumes from the bucket
    #[arg(long, requires = "access_key")]
    pub nodes_lost: bool,
    /// Start no task and restore no volume until 'shoal swarm backup resume', so that nodes can join first
    #[arg(long, requires = "access_key")]
    pub hold: bool,
    /// Backup file, or the URL of a bucket [default: the copy on this node, if it is the holder]
    pub file: Option<String>,
}

/// Source of the backup key. The key is never an argument, because other local users could read it.
#[derive(Debug, Default, Args)]
pub struct KeyArgs {
    /// File containing the key from 'shoal swarm backup key', or '-' for stdin [default: the key in
    /// $SHOAL_BACKUP_KEY, or else the one that this node has]
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<String>,
}
