//! `system df`.

use super::Session;
use crate::{
    args::system::DfArgs,
    builds::BuildError,
    commands::{container, volume},
    error::CliError,
    output::{
        disk_usage::{LISTING, rows},
        disk_usage_details::Details,
        listing::{Format, render},
        times,
    },
};
use proto::wire::{GetDiskUsageRequest, ListBuildCacheRequest, ListImagesRequest, MeasureVolumesRequest};

/// Shows the disk usage of the node, or of the manager that a context connects to.
pub async fn run(session: &Session, args: DfArgs) -> Result<(), CliError> {
    if args.verbose {
        let text = details(session).await?.render(args.format.as_deref(), times::now_ms())?;
        return Ok(session.printer.data(text)?);
    }
    let client = session.client().await?;
    let usage = match client.manager_images() {
        Some(mut manager) => manager.get_disk_usage(GetDiskUsageRequest {}).await,
        None => client.node().get_disk_usage(GetDiskUsageRequest {}).await,
    };
    let usage = usage.map_err(CliError::node)?.into_inner();
    if client.is_context() {
        session.printer.note(
            "shoal: note: this covers only the connected manager; for another node, use --host ssh://NODE",
        );
    }
    let format = Format::choose(&LISTING, args.format.as_deref(), false);
    Ok(session.printer.data(render(&LISTING, &format, rows(&usage))?)?)
}

async fn details(session: &Session) -> Result<Details, CliError> {
    let client = session.client().await?;
    let images = client.node().list_images(ListImagesRequest {}).await.map_err(CliError::node)?;
    let containers = container::all(&client).await?;
    let volume_sizes =
        client.engine().measure_volumes(MeasureVolumesRequest {}).await.map_err(CliError::node)?;
    let cache = client
        .builds()
        .list_build_cache(ListBuildCacheRequest::default())
        .await
        .map_err(BuildError::from_status)?;
    Ok(Details {
        images: images.into_inner().images,
        container_sizes: container::sizes(&client, &containers).await?,
        containers,
        volumes: volume::all(&client).await?,
        volume_sizes: volume_sizes.into_inner().size_bytes,
        build_cache: cache.into_inner().records,
    })
}
