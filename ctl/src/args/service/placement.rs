//! Placement and availability options.

use super::RulesArgs;
use clap::Args;

/// Placement options shared by `service create` and `service update`.
#[derive(Debug, Default, Args)]
pub struct PlacementArgs {
    /// Minimum tasks to keep running during updates, rollbacks and drains: a count, or a percentage such as
    /// 50%; 0 means no minimum
    #[arg(long, value_name = "TASKS")]
    pub min_available: Option<String>,
    /// Comma-separated platforms that the image supports, such as linux/amd64; '' allows any
    #[arg(long, value_name = "PLATFORM")]
    pub platform: Option<String>,
    /// Affinities, tolerations and scheduling strategy.
    #[command(flatten)]
    pub rules: RulesArgs,
}
