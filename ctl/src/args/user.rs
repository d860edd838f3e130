//! Arguments of `shoal user`, which manages remote access to the cluster.

use super::context::LsArgs;
use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user and print their token for 'context create'
    Create(CreateArgs),
    /// List users
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Remove users and revoke their tokens and certificates
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `user create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// User role: viewer, operator or admin
    ///
    /// A viewer can read everything except secrets. An operator can also change services, stacks, networks,
    /// secrets and configs, and access containers, but cannot give services access to the host. An admin has
    /// full access.
    #[arg(long, value_name = "ROLE", default_value = "viewer")]
    pub role: String,
    /// Restrict the user to this stack and its resources (repeatable) [default: the whole cluster]
    #[arg(long = "stack", value_name = "STACK")]
    pub stacks: Vec<String>,
    /// Print only the token
    #[arg(short, long)]
    pub quiet: bool,
    /// Username
    pub name: String,
}

/// Options of `user rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Usernames or IDs
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}
