//! Arguments of `shoal swarm rebalance`, and the cluster's rebalancing settings.

use clap::Args;

/// Mode and rate limits of automatic rebalancing.
#[derive(Debug, Default, Args)]
pub struct RebalanceSettings {
    /// Automatically move tasks to nodes that run fewer: replicas, gradual or off [default: replicas]
    ///
    /// Rebalancing spreads tasks as the scheduler would and respects constraints, volumes and
    /// --min-available. 'replicas' moves only services with several replicas, in their update order, after a
    /// node has returned or joined. 'gradual' moves any replicated service at any time, within the limits of
    /// the other --rebalance options; a task then keeps serving until its replacement is ready, even in
    /// stop-first services, unless the two cannot run at the same time. 'shoal swarm rebalance --dry-run' shows which tasks would
    /// move, which would be stopped first and which cannot move. Use 'shoal service update --rebalance=false'
    /// for services that must never run two instances at once.
    #[arg(long, value_name = "MODE")]
    pub rebalance: Option<String>,
    /// Maximum number of tasks moved at once; each service is also limited by its --update-parallelism
    /// [default: 1]
    #[arg(long, value_name = "COUNT")]
    pub rebalance_moves: Option<String>,
    /// Minimum uptime before a task can be moved [default: 10m]
    #[arg(long, value_name = "DURATION")]
    pub rebalance_min_uptime: Option<String>,
    /// Delay between moves [default: 1m]
    #[arg(long, value_name = "DURATION")]
    pub rebalance_cooldown: Option<String>,
    /// Delay between moves within the same service [default: 10m]
    #[arg(long, value_name = "DURATION")]
    pub rebalance_service_cooldown: Option<String>,
}

/// Options of `swarm rebalance`.
#[derive(Debug, Args)]
pub struct RebalanceArgs {
    /// Show which tasks would move and how the balance would improve, without moving them
    #[arg(long, conflicts_with_all = ["detach", "stop"])]
    pub dry_run: bool,
    /// Return immediately instead of waiting for rebalancing to complete
    #[arg(short, long, conflicts_with = "stop")]
    pub detach: bool,
    /// Stop rebalancing; moves in progress are completed
    #[arg(long)]
    pub stop: bool,
    /// Output format for --dry-run: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long, requires = "dry_run")]
    pub format: Option<String>,
}
