//! `ps`.

use super::{all, sizes};
use crate::{
    args::container::PsArgs,
    client::Client,
    commands::Session,
    error::CliError,
    output::{
        containers::{self, LISTING, SIZE_TABLE, Style},
        listing::{self, Format},
        times,
    },
    parse::filters,
};
use docker_core::container::{
    list::{FILTERS, chosen_with},
    parts::KnownContainer,
};
use proto::wire::InspectImageRequest;
use std::collections::{BTreeSet, HashMap};

/// Lists containers.
pub async fn run(session: &Session, args: PsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, FILTERS, |_, _| {})?;
    let client = session.client().await?;
    let containers = all(&client).await?;
    let images = descendants(&client, &containers, filters.values("ancestor")).await;
    let limit = args.last.or(args.latest.then_some(1));
    let found = chosen_with(containers, &filters, args.all, limit, &images).map_err(filters::invalid)?;

    let template = args.list.format.as_deref().filter(|format| *format != "table");
    let is_measured = args.size || template.is_some_and(|template| template.contains(".Size"));
    let sizes = if is_measured { sizes(&client, &found).await? } else { HashMap::new() };
    let template = template.or((args.size && !args.list.quiet).then_some(SIZE_TABLE));
    let format = Format::choose(&LISTING, template, args.list.quiet);
    let style = Style { shorten: !args.no_trunc, docker_addresses: session.is_docker() };
    let rows = containers::rows(&found, &sizes, style, times::now_ms());
    Ok(session.printer.data(listing::render(&LISTING, &format, rows)?)?)
}

/// Returns the IDs of the containers' images that are one of `ancestors`, or are built on one.
async fn descendants(
    client: &Client,
    containers: &[KnownContainer],
    ancestors: &[String],
) -> BTreeSet<String> {
    let mut bases = Vec::new();
    for ancestor in ancestors {
        bases.extend(image_layers(client, ancestor).await);
    }
    let mut found = BTreeSet::new();
    if bases.is_empty() {
        return found;
    }
    let images: BTreeSet<&str> = containers.iter().map(KnownContainer::image_id).collect();
    for image in images {
        let Some((id, layers)) = image_layers(client, image).await else { continue };
        // Images with the same layers differ only in their configuration, so neither is known to be the parent.
        let is_base = |(base_id, base): &(String, Vec<String>)| {
            *base_id == id || (!base.is_empty() && layers.len() > base.len() && layers.starts_with(base))
        };
        if bases.iter().any(is_base) {
            found.insert(id);
        }
    }
    found
}

/// Returns an image's ID and layer digests. An image that cannot be inspected is matched by its name only.
async fn image_layers(client: &Client, image: &str) -> Option<(String, Vec<String>)> {
    let request = InspectImageRequest { image: image.to_owned() };
    let inspected = client.node().inspect_image(request).await.ok()?.into_inner();
    Some((inspected.summary?.id, inspected.layer_digests))
}
