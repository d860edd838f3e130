//! Priority and preemption options.

use clap::Args;

/// Priority options shared by `service create` and `service update`.
#[derive(Debug, Default, Args)]
pub struct PriorityArgs {
    /// Scheduling priority of the tasks, from -1000 to 1000 [default: 0]
    ///
    /// Tasks with a higher priority are scheduled first. If no node has capacity for a task, lower-priority
    /// tasks on one node are preempted: as few as necessary and, where possible, none protected by
    /// --min-available. Preempted tasks are rescheduled on other nodes or stay pending.
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub priority: Option<String>,
    /// Preemption policy: lower (stop lower-priority tasks to free capacity) or never [default: lower]
    #[arg(long, value_name = "POLICY")]
    pub preemption: Option<String>,
}
