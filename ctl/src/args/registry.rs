//! Arguments of `shoal registry`, which manages the cluster's registry credentials.

use super::context::LsArgs;
use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum RegistryCommand {
    /// Store or replace the cluster's credentials for a registry, without restarting tasks
    ///
    /// Nodes receive the credentials with the tasks whose images they may need to pull. Credentials set on a
    /// service with --with-registry-auth take precedence.
    Login(LoginArgs),
    /// List the registries that the cluster has credentials for
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Remove the cluster's credentials for registries
    Logout(LogoutArgs),
}

/// Options of `registry login`.
#[derive(Debug, Args)]
pub struct LoginArgs {
    /// Username [default: use the credentials stored on this machine by 'docker login']
    #[arg(short, long, value_name = "NAME")]
    pub username: Option<String>,
    /// Read the password or token from stdin instead of prompting
    #[arg(long, requires = "username")]
    pub password_stdin: bool,
    /// Registry address (HOST[:PORT])
    #[arg(default_value = "docker.io")]
    pub registry: String,
}

/// Options of `registry logout`.
#[derive(Debug, Args)]
pub struct LogoutArgs {
    /// Registry addresses (HOST[:PORT])
    #[arg(default_value = "docker.io", value_name = "REGISTRY")]
    pub registries: Vec<String>,
}
