//! Options shared by list and inspect commands.

use clap::{Arg, Args};

/// Adds the accepted keys to the help of `--filter`.
pub(super) fn filter_keys(keys: &'static [&'static str]) -> impl FnOnce(Arg) -> Arg {
    move |arg| arg.help(format!("Filter the output (KEY=VALUE; repeatable). Keys: {}", keys.join(", ")))
}

/// Options of list commands that have no `--no-trunc`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Filter the output (KEY=VALUE; repeatable)
    #[arg(short, long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print only IDs
    #[arg(short, long)]
    pub quiet: bool,
}

/// Options of commands that list tasks.
#[derive(Debug, Args)]
pub struct TaskListArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Do not truncate IDs, images and errors
    #[arg(long)]
    pub no_trunc: bool,
    /// Show IDs instead of resolving them to names
    #[arg(long)]
    pub no_resolve: bool,
}

/// Options of inspect commands that have a human-readable format.
#[derive(Debug, Args)]
pub struct InspectArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Print a human-readable summary instead of JSON
    #[arg(long, conflicts_with = "format")]
    pub pretty: bool,
}
