//! Arguments of `shoal service`, which manages the cluster's services.

mod autoscale;
mod confinement;
mod container;
mod create;
mod health;
mod image;
mod limits;
mod placement;
mod priority;
mod process;
mod rebalance;
mod rules;
mod run;
mod schedule;
mod task;
mod update;

pub use autoscale::{AutoscaleArgs, AutoscaleOptions};
pub use confinement::{ConfinementArgs, ConfinementEdits, ConfinementLists};
pub use container::{ContainerArgs, ContainerLists};
pub use create::CreateArgs;
pub use health::HealthArgs;
pub use image::ImageArgs;
pub use limits::LimitArgs;
pub use placement::PlacementArgs;
pub use priority::PriorityArgs;
pub use process::ProcessArgs;
pub use rebalance::RebalanceArg;
pub use rules::RulesArgs;
pub use run::ServiceRunArgs;
pub use schedule::ScheduleArgs;
pub use task::{RestartArgs, RollbackArgs, RolloutArgs, TaskArgs};
pub use update::UpdateArgs;

use super::list::{InspectArgs, ListArgs, TaskListArgs, filter_keys};
use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum ServiceCommand {
    /// Create a service
    Create(Box<CreateArgs>),
    /// List services
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// List the tasks of services
    Ps(PsArgs),
    /// Show detailed information about services
    Inspect(ServiceInspectArgs),
    /// Run a one-off command in a new task with a service's image, settings and volumes
    Run(Box<ServiceRunArgs>),
    /// Scale services to a number of replicas
    Scale(ScaleArgs),
    /// Scale a service automatically by load or schedule
    Autoscale(Box<AutoscaleArgs>),
    /// Update a service
    Update(Box<UpdateArgs>),
    /// Roll back a service to its previous spec or an earlier revision
    Rollback(RollbackServiceArgs),
    /// Show the revision history of a service
    History(HistoryArgs),
    /// Explain which nodes can run another task of a service and why tasks are pending
    Explain(ExplainArgs),
    /// Reschedule tasks that are waiting for the node with their volumes; the data stays on that node
    LeaveData(LeaveDataArgs),
    /// Promote a canary update to the remaining tasks, or skip to its last step
    Promote(RolloutTargetArgs),
    /// Watch, pause, resume or cancel an update or rollback
    #[command(subcommand)]
    Rollout(RolloutCommand),
    /// Remove services
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Show the logs of a service or task
    Logs(LogsArgs),
}

/// Options for waiting until the cluster converges.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// Return immediately instead of waiting for the tasks to converge
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true)]
    pub detach: Option<bool>,
    /// Hide progress output
    #[arg(short, long)]
    pub quiet: bool,
}

impl WaitArgs {
    /// Returns whether `--detach` is set. Commands wait by default.
    pub fn is_detached(&self) -> bool {
        self.detach == Some(true)
    }
}

/// Options of `service ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::services::FILTERS)))]
pub struct LsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `service ps`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::tasks::SERVICE_FILTERS)))]
pub struct PsArgs {
    /// Common task list options.
    #[command(flatten)]
    pub tasks: TaskListArgs,
    /// Service names or IDs
    #[arg(required = true, value_name = "SERVICE")]
    pub services: Vec<String>,
}

/// Options of `service inspect`.
#[derive(Debug, Args)]
pub struct ServiceInspectArgs {
    /// Common inspect options.
    #[command(flatten)]
    pub inspect: InspectArgs,
    /// Service names or IDs
    #[arg(required = true, value_name = "SERVICE")]
    pub services: Vec<String>,
}

/// Options of `service scale`.
#[derive(Debug, Args)]
pub struct ScaleArgs {
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Services with their desired number of replicas
    #[arg(required = true, value_name = "SERVICE=REPLICAS")]
    pub targets: Vec<String>,
}

/// Options of `service explain`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::fits::FILTERS)))]
pub struct ExplainArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Service name or ID
    pub service: String,
}

/// Options of `service leave-data`.
#[derive(Debug, Args)]
pub struct LeaveDataArgs {
    /// Service name or ID for all its waiting tasks, or a single slot such as db.2
    #[arg(value_name = "SERVICE[.SLOT]")]
    pub target: String,
}

/// Subcommands of `service rollout`.
#[derive(Debug, Subcommand)]
pub enum RolloutCommand {
    /// Wait until an update or rollback completes and all tasks are running; exit with code 1 if it fails
    #[command(after_help = "To limit the wait, run: timeout 5m shoal service rollout status SERVICE")]
    Status(RolloutStatusArgs),
    /// Pause a rollout; no more tasks are replaced until it is resumed
    Pause(PauseArgs),
    /// Resume a rollout that was paused manually or by task failures
    Resume(RolloutTargetArgs),
    /// Cancel an update and roll back to the previous spec
    Cancel(RolloutTargetArgs),
}

/// Options of `service rollout status`.
#[derive(Debug, Args)]
pub struct RolloutStatusArgs {
    /// Hide progress output
    #[arg(short, long)]
    pub quiet: bool,
    /// Service name or ID
    pub service: String,
}

/// Options of `service rollout pause`.
#[derive(Debug, Args)]
pub struct PauseArgs {
    /// Service name or ID
    pub service: String,
}

/// Options of `service promote`, `service rollout resume` and `service rollout cancel`.
#[derive(Debug, Args)]
pub struct RolloutTargetArgs {
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Service name or ID
    pub service: String,
}

/// Options of `service history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Print the spec of this revision as JSON
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["format", "quiet", "filters"])]
    pub revision: Option<String>,
    /// Service name or ID
    pub service: String,
}

/// Options of `service rollback`.
#[derive(Debug, Args)]
pub struct RollbackServiceArgs {
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Revision to roll back to, as listed by 'service history' [default: the previous spec]
    #[arg(long, value_name = "REVISION")]
    pub to: Option<String>,
    /// Also restore the number of replicas
    #[arg(long)]
    pub with_replicas: bool,
    /// Roll back even if the service returns to another volume, and so to older data
    #[arg(long)]
    pub force: bool,
    /// Print what would change, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Service name or ID
    pub service: String,
}

/// Options of `service rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Service names or IDs
    #[arg(required = true, value_name = "SERVICE")]
    pub services: Vec<String>,
}

/// Options of `service logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Keep streaming new log output
    #[arg(short, long)]
    pub follow: bool,
    /// Show only lines that match this regular expression; prefix it with (?i) to ignore case
    #[arg(long, value_name = "REGEX")]
    pub grep: Option<String>,
    /// Show node IDs instead of resolving them to names
    #[arg(long)]
    pub no_resolve: bool,
    /// Omit task IDs
    #[arg(long)]
    pub no_task_ids: bool,
    /// Do not truncate IDs
    #[arg(long)]
    pub no_trunc: bool,
    /// Print log lines unformatted, without name prefixes
    #[arg(long)]
    pub raw: bool,
    /// Show logs since this time: a local time, an RFC 3339 or Unix timestamp, or a relative duration such as 42m
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Number of most recent lines to show per task, or 'all'
    #[arg(short = 'n', long, value_name = "LINES", default_value = "all")]
    pub tail: String,
    /// Prefix each line with its timestamp
    #[arg(short, long)]
    pub timestamps: bool,
    /// Show logs before this time, in the formats of --since
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Service name or ID, or task ID
    #[arg(value_name = "SERVICE|TASK")]
    pub target: String,
}
