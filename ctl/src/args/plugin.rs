//! Arguments of `shoal plugin`, which manages volume plugins. They run in containers on the connected node.

use super::list::{ListArgs, filter_keys};
use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum PluginCommand {
    /// Install a volume plugin from a registry and enable it
    Install(InstallArgs),
    /// List plugins
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Show detailed information about plugins
    Inspect(PluginInspectArgs),
    /// Enable a plugin: start it now and whenever the node starts
    Enable(EnableArgs),
    /// Disable a plugin: stop it but keep it installed
    Disable(DisableArgs),
    /// Change the settings of a disabled plugin
    Set(SetArgs),
    /// Remove plugins and the data in their own directories
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `plugin install`.
#[derive(Debug, Args)]
pub struct InstallArgs {
    /// Local name of the plugin, also used as its volume driver name [default: PLUGIN]
    #[arg(long, value_name = "NAME")]
    pub alias: Option<String>,
    /// Install the plugin without enabling it
    #[arg(long)]
    pub disable: bool,
    /// Grant all privileges that the plugin requests, without prompting
    #[arg(long)]
    pub grant_all_permissions: bool,
    /// Accepted for Docker compatibility
    #[arg(long, hide = true, default_missing_value = "true", num_args = 0..=1, require_equals = true)]
    pub disable_content_trust: Option<bool>,
    /// Plugin reference in a registry, such as vieux/sshfs:latest
    #[arg(value_name = "PLUGIN")]
    pub reference: String,
    /// Plugin settings, as in 'plugin set' (KEY=VALUE)
    #[arg(value_name = "SETTING")]
    pub settings: Vec<String>,
}

/// Options of `plugin ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::commands::plugin::FILTERS)))]
pub struct LsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Do not truncate descriptions
    #[arg(long)]
    pub no_trunc: bool,
}

/// Options of `plugin inspect`.
#[derive(Debug, Args)]
pub struct PluginInspectArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Plugin names or IDs
    #[arg(required = true, value_name = "PLUGIN")]
    pub names: Vec<String>,
}

/// Options of `plugin enable`.
#[derive(Debug, Args)]
pub struct EnableArgs {
    /// Seconds to wait for the plugin to start
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    pub timeout: u32,
    /// Plugin name or ID
    #[arg(value_name = "PLUGIN")]
    pub name: String,
}

/// Options of `plugin disable`.
#[derive(Debug, Args)]
pub struct DisableArgs {
    /// Disable the plugin even if containers use its volumes
    #[arg(short, long)]
    pub force: bool,
    /// Plugin name or ID
    #[arg(value_name = "PLUGIN")]
    pub name: String,
}

/// Options of `plugin set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// Plugin name or ID
    #[arg(value_name = "PLUGIN")]
    pub name: String,
    /// Settings listed by 'plugin inspect' (KEY=VALUE, or KEY.FIELD=VALUE such as data.source=/srv)
    #[arg(required = true, value_name = "SETTING")]
    pub settings: Vec<String>,
}

/// Options of `plugin rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Remove the plugin even if it is enabled or has volumes
    #[arg(short, long)]
    pub force: bool,
    /// Plugin names or IDs
    #[arg(required = true, value_name = "PLUGIN")]
    pub names: Vec<String>,
}
