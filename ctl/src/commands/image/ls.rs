//! `image ls`.

use super::Session;
use crate::{
    args::image::LsArgs,
    error::CliError,
    output::{cluster_images, image, listing, times},
    parse::filters,
};
use docker_core::image::{FILTERS, matching};
use proto::wire::{ListClusterImagesRequest, ListImagesRequest};

/// Lists images.
pub async fn run(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let mut texts = args.list.filters;
    texts.extend(args.reference.map(|reference| format!("reference={reference}")));
    let keys = if args.cluster { cluster_images::FILTERS } else { FILTERS };
    let filters = filters::checked(&texts, keys, image::check_filters)?;
    let client = session.client().await?;
    if args.cluster {
        let listed = client.cluster_images().list_cluster_images(ListClusterImagesRequest {}).await;
        let (listed, shorten) =
            (listed.map_err(CliError::cluster)?.into_inner(), !args.no_trunc && !args.digests);
        let format =
            listing::Format::choose(&cluster_images::LISTING, args.list.format.as_deref(), args.list.quiet);
        let rows = cluster_images::rows(&listed, &filters, shorten, times::now_ms());
        return Ok(session.printer.data(listing::render(&cluster_images::LISTING, &format, rows)?)?);
    }
    let mut node = client.node();
    let all = node.list_images(ListImagesRequest {}).await.map_err(CliError::node)?.into_inner();
    let digests = args.digests && !args.list.quiet;
    let format = args.list.format.as_deref().or(digests.then_some(image::DIGESTS_TABLE));
    let format = listing::Format::choose(&image::LISTING, format, args.list.quiet);
    let images = matching(all.images, &filters, times::now_ms()).map_err(filters::invalid)?;
    let rows = image::rows(images, &filters, !args.no_trunc, times::now_ms());
    Ok(session.printer.data(listing::render(&image::LISTING, &format, rows)?)?)
}
