//! `shoal node`.

mod add;
pub(super) mod data;
mod drain;
mod inspect;
mod ls;
pub mod own_name;
mod ps;
mod reboot;
mod rm;
mod role;
mod switchover;
mod taints;
mod update;

use super::Session;
use crate::{args::node::NodeCommand, error::CliError};
pub use add::is_ready;

/// Carries a command out.
pub async fn run(session: &Session, command: NodeCommand) -> Result<(), CliError> {
    match command {
        NodeCommand::Ls(args) => ls::run(session, args).await,
        NodeCommand::Inspect(args) => inspect::run(session, args).await,
        NodeCommand::Ps(args) => ps::run(session, args).await,
        NodeCommand::Add(args) => add::run(session, args).await,
        NodeCommand::Drain(args) => drain::run(session, args).await,
        NodeCommand::Reboot(args) => reboot::run(session, args).await,
        NodeCommand::Update(args) => update::run(session, args).await,
        NodeCommand::Promote(args) => role::promote(session, args).await,
        NodeCommand::Demote(args) => role::demote(session, args).await,
        NodeCommand::Rm(args) => rm::run(session, args).await,
    }
}
