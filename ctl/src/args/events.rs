//! Arguments of `shoal events`.

use super::list::filter_keys;
use clap::Args;

/// Options of `events`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(docker_core::event::FILTERS)))]
pub struct EventsArgs {
    /// Show only events of this service, slot (SERVICE.SLOT), task or container
    pub target: Option<String>,
    /// Filter events (KEY=VALUE; repeatable)
    #[arg(short, long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Output format: 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Show events since this time: a local time, an RFC 3339 or Unix timestamp, or a relative duration such as 42m
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Stop streaming at this time (same formats as --since)
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
}
