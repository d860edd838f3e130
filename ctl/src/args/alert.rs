//! Arguments of `shoal alert`, which manages alerts and their channels.

use super::context;
use clap::{ArgGroup, Args, Subcommand};
use std::path::PathBuf;

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum AlertCommand {
    /// Manage the channels that receive alerts
    #[command(subcommand)]
    Channel(ChannelCommand),
    /// List alerts
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Suspend the messages about an object, or about everything
    Silence(SilenceArgs),
}

/// Subcommands of `alert channel`.
#[derive(Debug, Subcommand)]
pub enum ChannelCommand {
    /// Create a channel
    ///
    /// The URL is a credential, so it is read from a prompt or stdin and never shown again. The command prints
    /// the channel's name or, for a webhook, its signing secret.
    #[command(after_help = "\
URLs:
  webhook, heartbeat  https://HOST/PATH
  slack, discord      the URL of an incoming webhook
  telegram            https://api.telegram.org/botTOKEN
  ntfy                https://[USER:PASSWORD@]HOST/TOPIC
  smtp                smtps://[USER:PASSWORD@]HOST[:PORT], smtp://... for STARTTLS,
                      or smtp://HOST:PORT?tls=off")]
    Create(CreateArgs),
    /// List channels and the state of their deliveries
    #[command(visible_alias = "list")]
    Ls(context::LsArgs),
    /// Remove channels and their queued messages
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Send a test message, and fail if it is not delivered
    Test(TestArgs),
}

/// Options of `alert channel create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Type of the receiver
    #[arg(long = "type", value_name = "TYPE")]
    #[arg(value_parser = ["webhook", "slack", "discord", "telegram", "ntfy", "smtp", "heartbeat"])]
    pub kind: String,
    /// Read the URL from stdin instead of prompting
    #[arg(long)]
    pub url_stdin: bool,
    /// Send only the alerts of matching stacks, such as shop or 'shop-*' (repeatable) [default: all alerts]
    #[arg(long = "stack", value_name = "PATTERN")]
    pub stacks: Vec<String>,
    /// Sender's mail address, for smtp
    #[arg(long, value_name = "ADDRESS")]
    pub from: Option<String>,
    /// Recipient: a mail address for smtp (repeatable), or the chat ID for telegram
    // The IDs of Telegram groups are negative.
    #[arg(long, value_name = "RECIPIENT", allow_negative_numbers = true)]
    pub to: Vec<String>,
    /// CA certificates to trust in addition to the system's, in PEM format
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Channel name
    pub name: String,
}

/// Options of `alert channel rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Channel names
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}

/// Options of `alert channel test`.
#[derive(Debug, Args)]
pub struct TestArgs {
    /// Channel name
    pub name: String,
}

/// Options of `alert ls`.
#[derive(Debug, Args)]
pub struct LsArgs {
    /// Also show resolved alerts and notices
    #[arg(short, long)]
    pub all: bool,
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print only IDs
    #[arg(short, long)]
    pub quiet: bool,
}

/// Options of `alert silence`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("action").required(true).args(["duration", "end"])))]
#[command(group(ArgGroup::new("scope").required(true).args(["target", "all"])))]
pub struct SilenceArgs {
    /// Duration of the silence, such as 30m or 2h
    #[arg(long = "for", value_name = "DURATION")]
    pub duration: Option<String>,
    /// End the silence now
    #[arg(long)]
    pub end: bool,
    /// Apply to all alerts
    #[arg(long)]
    pub all: bool,
    /// Name of a node, stack, service, volume or host, or the ID of an alert
    pub target: Option<String>,
}
