//! Arguments of `shoal secret` and `shoal config`, which share most of their options.

use super::{
    list::{InspectArgs, ListArgs},
    service::WaitArgs,
};
use clap::{Args, Subcommand};

/// Subcommands of `secret`.
#[derive(Debug, Subcommand)]
pub enum SecretCommand {
    /// Create a secret from a file or stdin
    Create(SecretCreateArgs),
    /// List secrets
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Show detailed information about secrets, without their content
    Inspect(PayloadInspectArgs),
    /// Update a secret and roll out the new content to the services that use it
    Update(UpdateArgs),
    /// Remove secrets
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Subcommands of `config`.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Create a config from a file or stdin
    Create(CreateArgs),
    /// List configs
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Show detailed information about configs
    Inspect(PayloadInspectArgs),
    /// Update a config and roll out the new content to the services that use it
    Update(UpdateArgs),
    /// Remove configs
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Set a label (KEY=VALUE)
    #[arg(short, long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    /// Template driver: golang expands expressions such as {{.Task.Slot}} or {{env "MODE"}} for each task
    ///
    /// {{secret "TARGET"}} and {{config "TARGET"}} expand to the content of another secret or config of the
    /// task, and {{env "NAME"}} to an environment variable of its service. The placeholders are
    /// {{.Service.ID}}, {{.Service.Name}}, {{.Service.Labels.NAME}}, {{.Node.ID}}, {{.Node.Hostname}},
    /// {{.Node.Platform.OS}}, {{.Node.Platform.Architecture}}, {{.Task.ID}}, {{.Task.Name}} and
    /// {{.Task.Slot}}.
    #[arg(long, value_name = "DRIVER")]
    pub template_driver: Option<String>,
    /// Name of the new secret or config
    pub name: String,
    /// File to read the content from, or '-' for stdin
    #[arg(value_name = "FILE|-")]
    pub file: String,
}

/// Options of `secret create`.
#[derive(Debug, Args)]
pub struct SecretCreateArgs {
    /// Secret driver (not supported: the managers store all secrets)
    #[arg(short, long)]
    pub driver: Option<String>,
    /// Options shared with `config create`.
    #[command(flatten)]
    pub create: CreateArgs,
}

/// Options of `inspect`.
#[derive(Debug, Args)]
pub struct PayloadInspectArgs {
    /// Common inspect options.
    #[command(flatten)]
    pub inspect: InspectArgs,
    /// Names or IDs
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}

/// Options of `update`.
#[derive(Debug, Args)]
pub struct UpdateArgs {
    /// How to deliver the new content to services: restart, signal[=SIGNAL] or file
    ///
    /// 'restart' starts a rolling update of each service that uses it, following the service's update
    /// settings; rolling the service back restores the previous content. 'signal' rewrites the file in
    /// running containers and sends SIGNAL (SIGHUP by default) to their main processes. 'file' only rewrites
    /// the file. Both 'signal' and 'file' apply to all tasks at once and discard the previous content.
    #[arg(long, value_name = "METHOD", default_value = "restart")]
    pub roll: String,
    /// Add or update a label (KEY=VALUE)
    #[arg(long, value_name = "LABEL")]
    pub label_add: Vec<String>,
    /// Remove a label by key
    #[arg(long, value_name = "KEY")]
    pub label_rm: Vec<String>,
    /// Wait options for the affected services.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Name or ID
    pub name: String,
    /// File to read the new content from, or '-' for stdin [default: keep the current content]
    #[arg(value_name = "FILE|-")]
    pub file: Option<String>,
}

/// Options of `rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Names or IDs
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}
