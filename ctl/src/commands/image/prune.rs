//! `image prune`.

use super::{Session, rm::tell};
use crate::{args::image::PruneArgs, commands::confirmation, error::CliError, output::sizes};
use proto::wire::PruneImagesRequest;

/// Removes the images that no container uses.
pub async fn run(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let which = if args.all { "all images without at least one container" } else { "all dangling images" };
    if !args.force {
        let question = format!("WARNING! This will remove {which}.\nAre you sure you want to continue?");
        confirmation::ask(&session.printer, &question)?;
    }
    let mut node = session.client().await?.node();
    let pruned = node.prune_images(PruneImagesRequest { all: args.all }).await.map_err(CliError::node)?;
    let pruned = pruned.into_inner();
    pruned.images.iter().try_for_each(|image| tell(session, image))?;
    Ok(session.printer.line(&format!("Total reclaimed space: {}", sizes::decimal(pruned.freed_bytes)))?)
}
