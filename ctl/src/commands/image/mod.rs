//! `shoal image`, and its short forms.

pub mod history;
pub mod import;
mod inspect;
pub mod load;
pub mod ls;
mod prune;
pub mod pull;
pub mod push;
pub mod resolve;
pub mod rm;
pub mod save;
pub(super) mod source;
pub mod tag;
mod upload;

pub use save::SaveError;
pub use source::SourceError;

use super::Session;
use crate::{args::image::ImageCommand, error::CliError};

/// Carries a command out.
pub async fn run(session: &Session, command: ImageCommand) -> Result<(), CliError> {
    match command {
        ImageCommand::Build(args) => super::build::run(session, *args).await,
        ImageCommand::Load(args) => load::run(session, args).await,
        ImageCommand::Import(args) => import::run(session, args).await,
        ImageCommand::Pull(args) => pull::run(session, args).await,
        ImageCommand::Ls(args) => ls::run(session, args).await,
        ImageCommand::Inspect(args) => inspect::run(session, args).await,
        ImageCommand::Rm(args) => rm::run(session, args).await,
        ImageCommand::Save(args) => save::run(session, args).await,
        ImageCommand::Push(args) => push::run(session, args).await,
        ImageCommand::Tag(args) => tag::run(session, args).await,
        ImageCommand::History(args) => history::run(session, args).await,
        ImageCommand::Prune(args) => prune::run(session, args).await,
    }
}
