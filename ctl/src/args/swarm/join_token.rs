//! Arguments of `shoal swarm join-token`.

use crate::args::context::LsArgs;
use clap::{Args, Subcommand, ValueEnum};

/// Options of `swarm join-token`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct JoinTokenArgs {
    /// Subcommand for limited join tokens.
    #[command(subcommand)]
    pub command: Option<JoinTokenCommand>,
    /// Print only the token
    #[arg(short, long)]
    pub quiet: bool,
    /// Rotate the join token, invalidating the old one
    #[arg(long, conflicts_with_all = ["expires", "uses"])]
    pub rotate: bool,
    /// Create an additional token that expires after this duration
    #[arg(long, value_name = "DURATION")]
    pub expires: Option<String>,
    /// Create an additional token that admits at most this many nodes
    #[arg(long, value_name = "COUNT")]
    pub uses: Option<String>,
    /// Role of the nodes that join with the token
    #[arg(required = true)]
    pub role: Option<TokenRole>,
}

/// Subcommands for limited join tokens.
#[derive(Debug, Subcommand)]
pub enum JoinTokenCommand {
    /// List the valid tokens created with --expires or --uses
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Revoke tokens created with --expires or --uses
    #[command(visible_alias = "revoke")]
    Rm(RmArgs),
}

/// Options of `swarm join-token rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Token IDs, as shown by 'shoal swarm join-token ls'
    #[arg(required = true, value_name = "TOKEN")]
    pub tokens: Vec<String>,
}

/// Role that a join token assigns to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TokenRole {
    /// Runs tasks
    Worker,
    /// Runs tasks, stores the cluster state and serves the API
    Manager,
}
