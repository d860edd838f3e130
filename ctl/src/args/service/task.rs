//! Options shared by `service create` and `service update`: the task spec and its restart, update and
//! rollback policies.

use super::{ContainerArgs, ImageArgs, PlacementArgs, PriorityArgs, ProcessArgs, RebalanceArg, ScheduleArgs};
use clap::Args;

/// Task options.
#[derive(Debug, Default, Args)]
pub struct TaskArgs {
    /// Container options.
    #[command(flatten)]
    pub container: ContainerArgs,
    /// Scale automatically by load, such as 'min=2,max=10,cpu=70', or 'off'; the keys are the options of
    /// 'service autoscale'
    #[arg(long, value_name = "SETTINGS")]
    pub autoscale: Option<String>,
    /// Scale on a cron schedule, such as '0 8 * * 1-5,for=10h,min=5'; 'none' removes all schedules (see
    /// 'service autoscale --schedule')
    #[arg(long, value_name = "SCHEDULE")]
    pub autoscale_schedule: Vec<String>,
    /// Service discovery mode: vip (one virtual IP) or dnsrr (DNS round-robin) [default: vip]
    #[arg(long, value_name = "MODE")]
    pub endpoint_mode: Option<String>,
    /// CPU limit per task, such as 0.5; 0 means unlimited
    #[arg(long, value_name = "CPUS")]
    pub limit_cpu: Option<String>,
    /// Memory limit per task, such as 64m; 0 means unlimited
    #[arg(long, value_name = "SIZE")]
    pub limit_memory: Option<String>,
    /// Maximum number of processes and threads per task; 0 means unlimited
    #[arg(long, value_name = "COUNT")]
    pub limit_pids: Option<String>,
    /// Maximum number of tasks of a replicated job to run concurrently [default: all replicas]
    #[arg(long, value_name = "COUNT")]
    pub max_concurrent: Option<String>,
    /// Maximum duration of a job run before it is stopped, or 'none' (job modes only)
    #[arg(long, value_name = "DURATION")]
    pub job_deadline: Option<String>,
    /// Number of failed tasks tolerated before a job run is stopped, or 'none' for no limit (job modes only)
    #[arg(long, value_name = "COUNT")]
    pub job_backoff_limit: Option<String>,
    /// Remove a job this long after it finishes, or 'none' to keep it (job modes only)
    #[arg(long, value_name = "DURATION")]
    pub job_ttl: Option<String>,
    /// Job schedule options.
    #[command(flatten)]
    pub schedule: ScheduleArgs,
    /// Number of replicas (tasks) to run [default: 1]
    #[arg(long, value_name = "COUNT")]
    pub replicas: Option<String>,
    /// Maximum number of the service's tasks on one node; 0 means unlimited
    #[arg(long, value_name = "COUNT")]
    pub replicas_max_per_node: Option<String>,
    /// CPUs to reserve per task, such as 0.5
    #[arg(long, value_name = "CPUS")]
    pub reserve_cpu: Option<String>,
    /// Memory to reserve per task, such as 64m
    #[arg(long, value_name = "SIZE")]
    pub reserve_memory: Option<String>,
    /// Time to wait for a container to stop before killing it, such as 30s or 1m30s [default: 10s]
    #[arg(long, value_name = "DURATION")]
    pub stop_grace_period: Option<String>,
    /// Image resolution options.
    #[command(flatten)]
    pub image: ImageArgs,
    /// Main process options.
    #[command(flatten)]
    pub process: ProcessArgs,
    /// Placement and availability options.
    #[command(flatten)]
    pub placement: PlacementArgs,
    /// Priority and preemption options.
    #[command(flatten)]
    pub priority: PriorityArgs,
    /// Rebalancing option.
    #[command(flatten)]
    pub rebalance: RebalanceArg,
    /// Restart policy.
    #[command(flatten)]
    pub restart: RestartArgs,
    /// Rolling update settings.
    #[command(flatten)]
    pub update: RolloutArgs,
    /// Rollback settings.
    #[command(flatten)]
    pub rollback: RollbackArgs,
}

/// Restart policy options.
#[derive(Debug, Default, Args)]
pub struct RestartArgs {
    /// When to restart a task that exits: none, on-failure or any [default: any]
    #[arg(long, value_name = "CONDITION")]
    pub restart_condition: Option<String>,
    /// Delay before restarting a task; doubles with each consecutive failure [default: 5s]
    #[arg(long, value_name = "DURATION")]
    pub restart_delay: Option<String>,
    /// Maximum number of restart attempts; 0 means unlimited [default: 0]
    #[arg(long, value_name = "COUNT")]
    pub restart_max_attempts: Option<String>,
    /// Time window in which restart attempts are counted; 0s means unbounded [default: 0s]
    #[arg(long, value_name = "DURATION")]
    pub restart_window: Option<String>,
}

/// Rolling update options.
#[derive(Debug, Default, Args)]
pub struct RolloutArgs {
    /// Delay after updating each task [default: 0s]
    #[arg(long, value_name = "DURATION")]
    pub update_delay: Option<String>,
    /// Action when too many tasks fail during an update: pause, continue or rollback [default: pause]
    #[arg(long, value_name = "ACTION")]
    pub update_failure_action: Option<String>,
    /// Fraction of tasks that may fail during an update, from 0 to 1 [default: 0]
    #[arg(long, value_name = "RATIO")]
    pub update_max_failure_ratio: Option<String>,
    /// Time to monitor each updated task for failure [default: 5s]
    #[arg(long, value_name = "DURATION")]
    pub update_monitor: Option<String>,
    /// Order in which an update replaces a task: start-first or stop-first [default: start-first for a new
    /// stateless service with a route, otherwise stop-first]
    #[arg(long, value_name = "ORDER")]
    pub update_order: Option<String>,
    /// Number of canary tasks to update first; the rest wait for 'service promote' [default: 0]
    #[arg(long, value_name = "COUNT")]
    pub update_canary: Option<String>,
    /// Percentage of routed requests that the canaries receive, or 'none' to balance them like other tasks
    /// [default: none]
    ///
    /// The request header 'X-Shoal-Canary: always' or 'never' selects a side.
    #[arg(long, value_name = "PERCENT")]
    pub update_canary_weight: Option<String>,
    /// Percentages of routed requests that the new tasks receive in turn, such as 5,25,50, or 'none' [default: none]
    ///
    /// All new tasks start beside the old ones first, and a step of 100 follows. Use 0 for a blue-green update.
    #[arg(long, value_name = "PERCENTS")]
    pub update_canary_steps: Option<String>,
    /// Length of each canary step [default: 1m]
    #[arg(long, value_name = "DURATION")]
    pub update_canary_interval: Option<String>,
    /// Percentage points by which the new tasks' share of 5xx responses on routes may exceed the old tasks'
    /// before the update fails; 100 disables the check, and 'none' restores the default [default: 5]
    #[arg(long, value_name = "POINTS")]
    pub update_max_error_rise: Option<String>,
    /// Time allowed for an updated task to start running before it counts as failed; 0s means no deadline
    /// [default: 10m]
    #[arg(long, value_name = "DURATION")]
    pub update_progress_deadline: Option<String>,
    /// Number of tasks to update at a time; 0 updates all at once [default: 1]
    #[arg(long, value_name = "COUNT")]
    pub update_parallelism: Option<String>,
}

/// Rollback options.
#[derive(Debug, Default, Args)]
pub struct RollbackArgs {
    /// Delay after rolling back each task [default: 0s]
    #[arg(long, value_name = "DURATION")]
    pub rollback_delay: Option<String>,
    /// Action when too many tasks fail during a rollback: pause or continue [default: pause]
    #[arg(long, value_name = "ACTION")]
    pub rollback_failure_action: Option<String>,
    /// Fraction of tasks that may fail during a rollback, from 0 to 1 [default: 0]
    #[arg(long, value_name = "RATIO")]
    pub rollback_max_failure_ratio: Option<String>,
    /// Time to monitor each rolled-back task for failure [default: 5s]
    #[arg(long, value_name = "DURATION")]
    pub rollback_monitor: Option<String>,
    /// Order in which a rollback replaces a task: start-first or stop-first [default: the update order]
    #[arg(long, value_name = "ORDER")]
    pub rollback_order: Option<String>,
    /// Time allowed for a rolled-back task to start running before it counts as failed; 0s means no deadline
    /// [default: 10m]
    #[arg(long, value_name = "DURATION")]
    pub rollback_progress_deadline: Option<String>,
    /// Number of tasks to roll back at a time; 0 rolls back all at once [default: 1]
    #[arg(long, value_name = "COUNT")]
    pub rollback_parallelism: Option<String>,
}
