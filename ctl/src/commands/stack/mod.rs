//! `shoal stack`.

mod anonymous_volumes;
mod backups;
mod build;
mod config;
mod converge;
mod deploy;
mod diff;
mod files;
mod git;
mod history;
mod image_ports;
mod images;
mod left_over;
mod logs;
mod ls;
mod moved_tags;
mod pasted;
mod project;
mod project_files;
mod ps;
mod release;
mod replication;
mod rm;
mod rm_volumes;
mod rollback;
mod services;
mod takeover;
mod unprotected;

pub use pasted::PastedStacks;
pub use takeover::TakeoverError;

use super::{Session, task_list};
use crate::{args::stack::StackCommand, error::CliError};

/// Runs a subcommand.
pub async fn run(session: &Session, command: StackCommand) -> Result<(), CliError> {
    match command {
        StackCommand::Deploy(args) => deploy::run(session, *args).await,
        StackCommand::Diff(args) => diff::run(session, args).await,
        StackCommand::Config(args) => config::run(session, &args),
        StackCommand::Ls(args) => ls::run(session, args).await,
        StackCommand::Ps(args) => ps::run(session, args).await,
        StackCommand::Services(args) => services::run(session, args).await,
        StackCommand::Logs(args) => logs::run(session, args).await,
        StackCommand::History(args) => history::run(session, args).await,
        StackCommand::Rollback(args) => rollback::run(session, args).await,
        StackCommand::Snapshot(args) => backups::snapshot(session, args).await,
        StackCommand::Snapshots(args) => backups::list(session, args).await,
        StackCommand::Restore(args) => backups::restore(session, args).await,
        StackCommand::Rm(args) => rm::run(session, args).await,
    }
}
