//! `image prune`.

use super::{Session, rm::tell};
use crate::{
    args::image::PruneArgs,
    commands::confirmation,
    error::CliError,
    output::{sizes, times},
    parse::filters,
};
use docker_core::image::{PRUNE_FILTERS, prune_request};

/// Removes the images that no container uses.
pub async fn run(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.filters, PRUNE_FILTERS, |_, _| {})?;
    let mut request = prune_request(&filters, times::now_ms()).map_err(filters::invalid)?;
    request.all |= args.all;
    if !args.force {
        let which =
            if request.all { " all images without at least one container." } else { " all dangling images." };
        confirmation::ask(&session.printer, &confirmation::prune_question(which, &args.filters))?;
    }
    let client = session.client().await?;
    let pruned = client.node().prune_images(request).await.map_err(CliError::node)?.into_inner();
    pruned.images.iter().try_for_each(|image| tell(session, image))?;
    Ok(session.printer.line(&sizes::reclaimed(pruned.freed_bytes))?)
}
