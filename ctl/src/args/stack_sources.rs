//! Arguments of the commands with which the cluster deploys a stack by itself.

use super::service::WaitArgs;
use clap::{Args, Subcommand};
use std::path::PathBuf;

const FOLLOWING: &str = "\
The leader polls the repository every minute, and deploys each new commit with 'stack deploy --prune'.
A webhook makes it poll at once. For an SSH URL, the command prints a deploy key to
add to the repository, and waits for that. Ctrl-C stops waiting, but not following.

Run it again to change the options; those that you omit return to their defaults. The variables stay, and
so do the credentials and the webhook while the repository is the same.

With --branches, each matching branch gets a preview, the stack NAME-BRANCH, which is removed with its volumes when
the branch is deleted. The stack NAME is not changed. 'stack source', 'stack env' and 'stack rm' then take NAME-previews.";

/// Options of `stack follow`.
#[derive(Debug, Args)]
#[command(after_help = FOLLOWING)]
pub struct FollowArgs {
    /// Compose file in the repository; multiple files are merged [default: compose.yaml with its override file]
    #[arg(short = 'c', long = "compose-file", value_name = "FILE", value_delimiter = ',')]
    pub files: Vec<String>,
    /// Enable the services of a profile; '*' enables all profiles
    #[arg(long = "profile", value_name = "NAME")]
    pub profiles: Vec<String>,
    /// Build nothing, and use the image digests of another stack's last release
    #[arg(long, value_name = "STACK")]
    pub images_from: Option<String>,
    /// Deploy a preview of each branch that matches; '*' stands for any text
    #[arg(long, value_name = "PATTERN", conflicts_with_all = ["images_from", "user", "dry_run"])]
    pub branches: Vec<String>,
    /// Most previews at a time; further branches wait [default: 10]
    #[arg(long, value_name = "COUNT", requires = "branches", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub max_previews: Option<u32>,
    /// Remove a preview with its volumes this long after its last successful run [default: 7d]
    #[arg(long, value_name = "DURATION", requires = "branches", value_parser = proto::duration::parse_ms)]
    pub ttl: Option<u64>,
    /// Store the variables of a local file, as 'stack env set' does
    #[arg(long = "env-file", value_name = "FILE")]
    pub env_files: Vec<PathBuf>,
    /// Read the password or token for an HTTPS URL from stdin
    #[arg(long, conflicts_with = "ssh_key_stdin")]
    pub password_stdin: bool,
    /// Read a private key for an SSH URL from stdin, instead of generating one
    #[arg(long)]
    pub ssh_key_stdin: bool,
    /// CA certificates to trust for an HTTPS URL, in PEM format
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Forget the pinned SSH host keys, and pin those that the servers have now
    #[arg(long)]
    pub reset_host_keys: bool,
    /// Deploy with the permissions of this user, as for host paths; requires an admin [default: an operator of this
    /// stack]
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    /// Let the first run remove services of an existing stack, and new patterns remove previews
    #[arg(long)]
    pub force: bool,
    /// Print what the first run would change, and store nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Confirm what the deployment asks about, such as missing variables or ports that become private
    #[arg(short, long)]
    pub yes: bool,

    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Stack name
    pub stack: String,
    /// Repository, optionally followed by #REF or #REF:DIRECTORY
    pub url: String,
}

/// Options of `stack sync`.
#[derive(Debug, Args)]
#[command(
    after_help = "Unlike a new commit, it also applies unchanged files and a version that failed or was rolled back, and updates\nimages whose tags have moved."
)]
pub struct SyncArgs {
    /// Replace the files that Git tracks even if a container has changed them too
    #[arg(long)]
    pub overwrite_project_files: bool,
    /// Print what the run would change, and start none
    #[arg(long, conflicts_with = "overwrite_project_files")]
    pub dry_run: bool,
    /// Confirm what the deployment asks about, such as missing variables or ports that become private
    #[arg(short, long)]
    pub yes: bool,

    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack unfollow`.
#[derive(Debug, Args)]
#[command(after_help = "The credentials, the webhook and the runs are deleted. The variables stay.")]
pub struct UnfollowArgs {
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack source`.
#[derive(Debug, Args)]
pub struct SourceArgs {
    /// Print only the output of this run
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["file", "format"])]
    pub run: Option<u64>,
    /// Print only the Compose file that was deployed from the dashboard or the repository
    #[arg(long, conflicts_with = "format")]
    pub file: bool,
    /// Print the source and its runs as JSON
    #[arg(long, value_parser = ["json"])]
    pub format: Option<String>,
    /// Stack name or ID
    pub stack: String,
}

/// Subcommands of `stack env`.
#[derive(Debug, Subcommand)]
pub enum EnvCommand {
    /// Store variables, and deploy the stack's repository or stored file with them
    Set(EnvSetArgs),
    /// Remove variables, and deploy the stack's repository or stored file without them
    #[command(visible_alias = "remove")]
    Rm(EnvRmArgs),
    /// List the names of the variables; their values are never shown
    #[command(visible_alias = "list")]
    Ls(EnvLsArgs),
}

/// Options of a change of variables.
#[derive(Debug, Args)]
pub struct EnvChangeArgs {
    /// Preview the changes to the stack, without storing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Confirm what the deployment asks about, such as missing variables or ports that become private
    #[arg(short, long)]
    pub yes: bool,

    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack env set`.
#[derive(Debug, Args)]
pub struct EnvSetArgs {
    /// Read variables from a file, or from stdin with '-'
    #[arg(long = "env-file", value_name = "FILE")]
    pub env_files: Vec<PathBuf>,
    /// Common options.
    #[command(flatten)]
    pub change: EnvChangeArgs,
    /// Variable to set; NAME alone takes the value from the environment
    #[arg(value_name = "NAME[=VALUE]", required_unless_present = "env_files")]
    pub variables: Vec<String>,
}

/// Options of `stack env rm`.
#[derive(Debug, Args)]
pub struct EnvRmArgs {
    /// Common options.
    #[command(flatten)]
    pub change: EnvChangeArgs,
    /// Variable to remove
    #[arg(value_name = "NAME", required = true)]
    pub names: Vec<String>,
}

/// Options of `stack env ls`.
#[derive(Debug, Args)]
pub struct EnvLsArgs {
    /// Stack name or ID
    pub stack: String,
}
