//! The per-service rebalancing option.

use clap::Args;

/// Rebalancing option shared by `service create` and `service update`.
#[derive(Debug, Default, Args)]
pub struct RebalanceArg {
    /// Allow automatic rebalancing and 'shoal swarm rebalance' to move tasks to nodes that run fewer
    /// [default: true]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub rebalance: Option<bool>,
}
