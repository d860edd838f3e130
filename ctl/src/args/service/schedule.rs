//! Options for scheduled (cron) jobs.

use clap::Args;

/// Schedule options shared by `service create`, `service update` and `job run`.
#[derive(Debug, Default, Args)]
pub struct ScheduleArgs {
    /// Run a job on a cron schedule, such as '0 3 * * *', @daily or '@every 90m'; with six fields, the first
    /// is seconds; 'none' removes the schedule
    #[arg(long, value_name = "CRON")]
    pub schedule: Option<String>,
    /// Time zone of the schedule, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// Policy when the previous run is still active: skip (the new run), replace (the old run) or queue (the
    /// new run) [default: skip]
    #[arg(long, value_name = "POLICY")]
    pub overlap: Option<String>,
    /// Maximum delay after its scheduled time that a run may still start, or 'none' for no limit
    /// [default: none]
    #[arg(long, value_name = "DURATION")]
    pub start_deadline: Option<String>,
    /// Number of runs missed during a cluster outage to make up; the most recent ones are run [default: 1]
    #[arg(long, value_name = "COUNT")]
    pub catch_up: Option<String>,
    /// Number of runs to retain for 'job history' [default: 10]
    #[arg(long, value_name = "COUNT")]
    pub run_history: Option<String>,
    /// Suspend the schedule until 'job resume'
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub suspend: Option<bool>,
}
