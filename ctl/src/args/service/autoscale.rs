//! Arguments of `shoal service autoscale`.

use super::WaitArgs;
use clap::Args;

/// Autoscaling settings. Omitted options keep their current values.
#[derive(Debug, Default, Clone, PartialEq, Eq, Args)]
pub struct AutoscaleOptions {
    /// Minimum number of replicas [default: 1]
    #[arg(long, value_name = "TASKS")]
    pub min: Option<String>,
    /// Maximum number of replicas; required when enabling scaling by load
    #[arg(long, value_name = "TASKS")]
    pub max: Option<String>,
    /// Target average CPU utilization, in percent of --reserve-cpu, or of --limit-cpu if there is no
    /// reservation; 0 disables this metric
    #[arg(long, value_name = "PERCENT")]
    pub cpu: Option<String>,
    /// Target average memory utilization, in percent of --reserve-memory, or of --limit-memory if there is no
    /// reservation; 0 disables this metric
    #[arg(long, value_name = "PERCENT")]
    pub memory: Option<String>,
    /// Target new connections per second per task, counted at the service's VIP and ingress ports; 0 disables
    /// this metric. Requests on persistent connections are not counted; use --requests for those
    #[arg(long, value_name = "COUNT")]
    pub connections: Option<String>,
    /// Target requests per second per task, counted on the service's routes; 0 disables this metric
    #[arg(long, value_name = "COUNT")]
    pub requests: Option<String>,
    /// Target requests in flight per task, counted on the service's routes; 0 disables this metric
    #[arg(long, value_name = "COUNT")]
    pub concurrency: Option<String>,
    /// Scale on a cron schedule, such as '0 8 * * 1-5,for=10h,min=5,time-zone=Europe/Berlin'; also accepts
    /// max=TASKS. Replaces all existing schedules; 'none' removes them
    #[arg(long, value_name = "SCHEDULE")]
    pub schedule: Vec<String>,
    /// PromQL query that returns a single value, which is divided among the tasks; requires --url and
    /// --target; '' removes it
    #[arg(long, value_name = "PROMQL")]
    pub query: Option<String>,
    /// URL of the Prometheus server, as reachable from the managers, such as http://10.0.0.5:9090
    #[arg(long)]
    pub url: Option<String>,
    /// Credentials for the Prometheus server: USER:PASSWORD or a token; never displayed; '' removes them
    #[arg(long, value_name = "CREDENTIALS")]
    pub login: Option<String>,
    /// Target value of --query per task
    #[arg(long, value_name = "VALUE")]
    pub target: Option<String>,
    /// Deviation of a metric from its target, in percent, that is tolerated without scaling [default: 10]
    #[arg(long, value_name = "PERCENT")]
    pub tolerance: Option<String>,
    /// Stabilization window for scaling up: how long the load must stay high first [default: 0s]
    #[arg(long, value_name = "DURATION")]
    pub up_window: Option<String>,
    /// Stabilization window for scaling down: how long the load must stay low first [default: 5m]
    #[arg(long, value_name = "DURATION")]
    pub down_window: Option<String>,
    /// Maximum tasks added per 15s: a count (4), a percentage (50%), or either with its own period (4/1m). '4
    /// or 50%' uses the larger limit and '4 and 50%' the smaller; 0 disables scaling up [default: 4 or 100%]
    #[arg(long, value_name = "STEPS")]
    pub up_step: Option<String>,
    /// Maximum tasks removed per 15s, in --up-step syntax; 0 disables scaling down [default: 100%]
    #[arg(long, value_name = "STEPS")]
    pub down_step: Option<String>,
    /// Scale to zero after this long without connections or routed requests; the next one then waits for the
    /// first task to start; 0s disables scaling to zero
    #[arg(long, value_name = "DURATION")]
    pub idle: Option<String>,
}

/// Options of `service autoscale`.
#[derive(Debug, Args)]
#[command(after_help = "Omitted options keep their current values; the defaults apply on first use.")]
pub struct AutoscaleArgs {
    /// Autoscaling settings.
    #[command(flatten)]
    pub options: AutoscaleOptions,
    /// Disable autoscaling and keep the current number of replicas
    #[arg(long)]
    pub off: bool,
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Service name or ID
    pub service: String,
}
