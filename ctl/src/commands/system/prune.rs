//! `system prune`.

use super::Session;
use crate::{
    args::system::PruneArgs,
    builds::BuildError,
    client::Client,
    commands::{confirmation, container, image, network, several::Refusals},
    error::CliError,
    output::{sizes, times},
    parse::filters,
};
use docker_core::{filters::Filters, image::prune_request, version::ApiVersion, volume};
use proto::wire::PruneBuildCacheRequest;

const FILTERS: &[&str] = &["label", "label!", "until"];

/// Removes unused objects. Containers go first, because they hold the others.
pub async fn run(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.filters, FILTERS, |filters, problems| {
        filters::check_until(filters, problems);
        if args.volumes && !filters.values("until").is_empty() {
            problems.add("--filter until", "cannot be combined with --volumes: prune the volumes separately");
        }
    })?;
    if !args.force {
        confirmation::ask(&session.printer, &confirmation::prune_question(&subjects(&args), &args.filters))?;
    }
    let client = session.client().await?;
    let mut refusals = Refusals::default();
    let mut freed_bytes = container::prune::remove_stopped(session, &client, &filters, &mut refusals).await?;
    if network::prune::remove_unused(session, &client, &filters, &mut refusals).await? {
        session.printer.line("")?;
    }
    if args.volumes {
        let request = volume::prune_request(&filters, ApiVersion::NEWEST).map_err(filters::invalid)?;
        let pruned = client.node().prune_volumes(request).await.map_err(CliError::node)?.into_inner();
        print_section(session, "Deleted Volumes:", &pruned.names)?;
        freed_bytes += pruned.freed_bytes;
    }
    freed_bytes += prune_images(session, &client, &filters, args.all).await?;
    freed_bytes += prune_build_cache(session, &client, &filters).await?;
    session.printer.line(&sizes::reclaimed(freed_bytes))?;
    refusals.finish()
}

fn subjects(args: &PruneArgs) -> String {
    let subjects = [
        Some("all stopped containers"),
        Some("all networks not used by at least one service or container"),
        args.volumes.then_some("all anonymous volumes not used by at least one container"),
        Some(if args.all { "all images without at least one container" } else { "all dangling images" }),
        Some("unused build cache"),
    ];
    format!(":\n  - {}\n", subjects.into_iter().flatten().collect::<Vec<_>>().join("\n  - "))
}

async fn prune_images(
    session: &Session,
    client: &Client,
    filters: &Filters,
    all: bool,
) -> Result<u64, CliError> {
    let mut request = prune_request(filters, times::now_ms()).map_err(filters::invalid)?;
    request.all = all;
    let pruned = client.node().prune_images(request).await.map_err(CliError::node)?.into_inner();
    if !pruned.images.is_empty() {
        session.printer.line("Deleted Images:")?;
        pruned.images.iter().try_for_each(|removed| image::rm::tell(session, removed))?;
        session.printer.line("")?;
    }
    Ok(pruned.freed_bytes)
}

async fn prune_build_cache(session: &Session, client: &Client, filters: &Filters) -> Result<u64, CliError> {
    // Cache records have no labels, so none matches a `label` filter.
    if !filters.values("label").is_empty() {
        return Ok(0);
    }
    let now_ms = times::now_ms();
    let until = filters.until_ms(now_ms).map_err(filters::invalid)?;
    let unused_for_ms = until.map_or(0, |until| u64::try_from(now_ms.saturating_sub(until)).unwrap_or(0));
    let request = PruneBuildCacheRequest { unused_for_ms, ..Default::default() };
    let removed = client
        .builds()
        .prune_build_cache(request)
        .await
        .map_err(BuildError::from_status)?
        .into_inner()
        .removed;
    let ids: Vec<String> = removed.iter().map(|record| record.id.clone()).collect();
    print_section(session, "Deleted build cache objects:", &ids)?;
    Ok(removed.iter().map(|record| record.size_bytes).sum())
}

fn print_section(session: &Session, heading: &str, names: &[String]) -> Result<(), CliError> {
    if !names.is_empty() {
        session.printer.line(&format!("{heading}\n{}\n", names.join("\n")))?;
    }
    Ok(())
}
