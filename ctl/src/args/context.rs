//! Arguments of `shoal context`, which manages saved connections to remote clusters.

use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum ContextCommand {
    /// Create a context for a remote cluster, with your own client certificate
    Create(CreateArgs),
    /// List contexts
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Switch the current context; 'default' selects the local daemon
    Use(UseArgs),
    /// Print the name of the current context
    Show,
    /// Remove contexts and their private keys
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `context create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Manager address; repeat to add fallback managers [default port: 2377]
    #[arg(long = "host", value_name = "HOST[:PORT]", required = true)]
    pub hosts: Vec<String>,
    /// Token from 'shoal user create', or '-' to read it from stdin
    #[arg(long, env = "SHOAL_TOKEN", hide_env_values = true)]
    pub token: String,
    /// Name of the new context
    pub name: String,
}

/// Options of `context ls`.
#[derive(Debug, Args)]
pub struct LsArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print only names
    #[arg(short, long)]
    pub quiet: bool,
}

/// Options of `context use`.
#[derive(Debug, Args)]
pub struct UseArgs {
    /// Context name
    pub name: String,
}

/// Options of `context rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Remove a context even if it is the current one
    #[arg(short, long)]
    pub force: bool,
    /// Context names
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}
