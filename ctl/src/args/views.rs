//! Arguments of `shoal logs`, `attach`, `top` and `stats`, which work with containers on any node.

use clap::Args;

/// Options of `logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Keep streaming new log output
    #[arg(short, long)]
    pub follow: bool,
    /// Show logs since this time: a local time, an RFC 3339 or Unix timestamp, or a relative duration such as 42m
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Show logs before this time (same formats as --since)
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Number of most recent lines to show per container, or 'all'
    #[arg(short = 'n', long, value_name = "LINES", default_value = "all")]
    pub tail: String,
    /// Prefix each line with its timestamp
    #[arg(short, long)]
    pub timestamps: bool,
    /// Container, service, slot (SERVICE.SLOT) or task; for a service, each line is prefixed with its task
    pub target: String,
}

/// Options of `attach`.
#[derive(Debug, Args)]
pub struct AttachArgs {
    /// Do not attach stdin, even if the container was started with --tty or --interactive
    #[arg(long)]
    pub no_stdin: bool,
    /// Key sequence that detaches from a container with a TTY and leaves it running [default: ctrl-p,ctrl-q]
    #[arg(long, value_name = "KEYS")]
    pub detach_keys: Option<String>,
    /// Forward Ctrl-C and other signals to the container's main process
    #[arg(long, num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true, value_name = "BOOL")]
    pub sig_proxy: bool,
    /// Service, slot (SERVICE.SLOT), task, or standalone container on this node
    pub target: String,
}

/// Options of `top`.
#[derive(Debug, Args)]
pub struct TopArgs {
    /// Container, service, slot (SERVICE.SLOT) or task
    pub target: String,
}

/// Options of `stats`.
#[derive(Debug, Args)]
pub struct StatsArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print one sample and exit
    #[arg(long)]
    pub no_stream: bool,
    /// Do not truncate IDs
    #[arg(long)]
    pub no_trunc: bool,
    /// With --since, show only this node
    #[arg(long, requires = "since", conflicts_with_all = ["route", "targets"])]
    pub node: Option<String>,
    /// With --since, show the routes of this host
    #[arg(long, value_name = "HOST", requires = "since", conflicts_with_all = ["targets"])]
    pub route: Option<String>,
    /// Show the load history of nodes and services since this time: a local time, a timestamp, or a relative duration up to 7d
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Containers, services, slots (SERVICE.SLOT) or tasks; with --since, services [default: all running containers]
    #[arg(value_name = "TARGET")]
    pub targets: Vec<String>,
}
