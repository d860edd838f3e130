//! Arguments of `shoal job`. A job is a service whose tasks run to completion.

use super::{
    list::{ListArgs, filter_keys},
    service::CreateArgs,
};
use clap::{Arg, Args, Subcommand};

const RUNNING: &str = "\
Prints the job ID and returns immediately unless --wait is given. Failed tasks are retried only
with --restart-condition on-failure. A job with a --schedule runs at its scheduled times; use
'shoal job start' to run it now.";

/// Options of `service create` that apply only to long-running services, other than the update and rollback
/// options.
const OF_SERVICES: [&str; 5] =
    ["autoscale", "autoscale_schedule", "min_available", "no_follow_image", "rebalance"];

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// Create and run a job: a service whose tasks run to completion
    #[command(mut_arg("detach", |detach| detach.help("Return immediately (the default); --detach=false is the same as --wait")))]
    #[command(mut_arg("mode", |mode| mode.hide_default_value(true).help("Job mode: replicated-job, or global-job to run once on each node [default: replicated-job]")))]
    #[command(mut_arg("restart_condition", |when| when.help("When to retry a failed task: none (never) or on-failure [default: none]")))]
    #[command(mut_args(shown_for_jobs))]
    Run(Box<RunArgs>),
    /// List jobs with their last and next runs
    #[command(visible_alias = "list")]
    Ls(JobListArgs),
    /// Show the results of a job's recent scheduled runs
    History(JobHistoryArgs),
    /// Run jobs now, regardless of their schedules
    Start(JobStartArgs),
    /// Suspend the schedules of jobs; runs in progress continue
    Suspend(JobNames),
    /// Resume the schedules of jobs; runs missed while suspended are skipped
    Resume(JobNames),
}

/// Hides an option that does not apply to jobs. It still parses, and the managers reject it with the reason.
fn shown_for_jobs(option: Arg) -> Arg {
    let id = option.get_id().as_str();
    match OF_SERVICES.contains(&id) || id.starts_with("update_") || id.starts_with("rollback_") {
        true => option.hide(true),
        false => option,
    }
}

/// Options of `job ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::jobs::FILTERS)))]
pub struct JobListArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `job history`.
#[derive(Debug, Args)]
pub struct JobHistoryArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Job name or ID
    pub job: String,
}

/// Options of `job start`.
#[derive(Debug, Args)]
pub struct JobStartArgs {
    /// Wait for the run to finish and print its logs; if a task fails, exit with its exit code
    #[arg(long)]
    pub wait: bool,
    /// Job names or IDs
    #[arg(required = true, value_name = "JOB")]
    pub jobs: Vec<String>,
}

/// Jobs to suspend or resume.
#[derive(Debug, Args)]
pub struct JobNames {
    /// Job names or IDs
    #[arg(required = true, value_name = "JOB")]
    pub jobs: Vec<String>,
}

/// Options of `job run`.
#[derive(Debug, Args)]
#[command(override_usage = "shoal job run [OPTIONS] IMAGE [COMMAND] [ARG...]", after_help = RUNNING)]
pub struct RunArgs {
    /// Wait for the job to finish and print its logs; if a task fails, exit with its exit code
    #[arg(long)]
    pub wait: bool,
    /// Remove the job when it finishes (requires --wait)
    #[arg(long)]
    pub rm: bool,
    /// Options of `service create`. The mode is replicated-job or global-job, and failed tasks are retried
    /// only if --restart-condition allows it.
    #[command(flatten)]
    pub create: CreateArgs,
}

impl RunArgs {
    /// Returns whether to wait for the job to finish: `--wait`, or Docker's `--detach=false`.
    pub fn waits(&self) -> bool {
        self.wait || self.create.wait.detach == Some(false)
    }
}

#[cfg(test)]
mod tests {
    use crate::args::Cli;
    use clap::CommandFactory;

    #[test]
    fn the_help_shows_no_options_that_mean_nothing_for_a_job() {
        let mut command = Cli::command();
        let job = command.find_subcommand_mut("job").unwrap();
        let help = job.find_subcommand_mut("run").unwrap().render_long_help().to_string();
        for option in ["--update-", "--rollback-", "--autoscale", "--min-available", "--rebalance"] {
            assert!(!help.contains(&format!("  {option}")), "{option}");
        }
        for option in ["--job-ttl", "--restart-delay", "--follow-image"] {
            assert!(help.contains(&format!("  {option}")), "{option}");
        }
    }
}
