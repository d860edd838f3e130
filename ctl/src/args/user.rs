//! Arguments of `shoal user`, which manages remote access to the cluster.

use super::context::LsArgs;
use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user and print their token for 'context create' or $SHOAL_TOKEN
    Create(CreateArgs),
    /// List users
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Replace a user's token and print the new one
    Token(TokenArgs),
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
    /// Restrict the user to this stack, or to those that match 'PREFIX*' (repeatable) [default: the whole cluster]
    #[arg(long = "stack", value_name = "STACK")]
    pub stacks: Vec<String>,
    /// Expire the token and the user's contexts after this duration, such as 90d [default: never]
    #[arg(long, value_name = "DURATION", value_parser = proto::duration::parse_ms)]
    pub expires: Option<u64>,
    /// Print only the token
    #[arg(short, long)]
    pub quiet: bool,
    /// Username
    pub name: String,
}

/// Options of `user token`.
#[derive(Debug, Args)]
pub struct TokenArgs {
    /// Revoke the old token with its contexts and sessions; required, because a token cannot be shown again
    #[arg(long, required = true)]
    pub rotate: bool,
    /// Expire the new token after this duration, or never if 0 [default: the lifetime of the old token]
    #[arg(long, value_name = "DURATION", value_parser = proto::duration::parse_ms)]
    pub expires: Option<u64>,
    /// Username or ID
    pub name: String,
}

/// Options of `user rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Usernames or IDs
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}
