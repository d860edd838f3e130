//! `shoal stack`.

mod backups;
mod config;
mod converge;
mod deploy;
mod diff;
mod env;
mod follow;
mod frontend;
mod history;
mod logs;
mod ls;
mod ps;
mod release;
mod replication;
mod rm;
mod rm_volumes;
mod rollback;
mod services;
mod source;
mod takeover;

pub use follow::RunError;
pub use takeover::TakeoverError;

use super::{Session, task_list};
use crate::{args::stack::StackCommand, error::CliError};

/// Runs a subcommand.
pub async fn run(session: &Session, command: StackCommand) -> Result<(), CliError> {
    match command {
        StackCommand::Deploy(args) => deploy::run(session, *args).await,
        StackCommand::Diff(args) => diff::run(session, args).await,
        StackCommand::Config(args) => config::run(session, &args),
        StackCommand::Follow(args) => follow::follow(session, *args).await,
        StackCommand::Sync(args) => follow::sync(session, args).await,
        StackCommand::Unfollow(args) => follow::unfollow(session, args).await,
        StackCommand::Source(args) => source::run(session, args).await,
        StackCommand::Env(command) => env::run(session, command).await,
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
