//! `container prune`.

use super::{all, sizes};
use crate::{
    args::lifecycle::PruneArgs,
    client::Client,
    commands::{Session, confirmation, several::Refusals},
    error::CliError,
    output::{sizes::reclaimed, times},
    parse::filters,
};
use docker_core::{
    container::prune::{FILTERS, candidates},
    filters::Filters,
};
use proto::wire::{PruneTaskLayersRequest, RemoveContainerRequest};
use tonic::Code;

/// Removes stopped standalone containers.
pub async fn run(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.filters, FILTERS, filters::check_until)?;
    if !args.force {
        confirmation::ask(
            &session.printer,
            &confirmation::prune_question(" all stopped containers.", &args.filters),
        )?;
    }
    let mut refusals = Refusals::default();
    let freed_bytes = remove_stopped(session, &session.client().await?, &filters, &mut refusals).await?;
    session.printer.line(&reclaimed(freed_bytes))?;
    refusals.finish()
}

/// Removes the stopped containers that match, prints their IDs, and returns the bytes freed. Without filters, it also
/// removes the layers of ended service tasks.
pub(in crate::commands) async fn remove_stopped(
    session: &Session,
    client: &Client,
    filters: &Filters,
    refusals: &mut Refusals,
) -> Result<u64, CliError> {
    let stopped = candidates(all(client).await?, filters, times::now_ms()).map_err(filters::invalid)?;
    let sizes = sizes(client, &stopped).await?;
    let (mut heading, mut freed_bytes) = (Some("Deleted Containers:"), 0);
    for known in &stopped {
        let request =
            RemoveContainerRequest { container: known.id().to_owned(), force: false, volumes: false };
        match client.node().remove_container(request).await {
            // It was removed or started after it was listed.
            Err(status) if matches!(status.code(), Code::NotFound | Code::FailedPrecondition) => {}
            response => {
                if refusals.take(response.map_err(CliError::node))?.is_some() {
                    heading.take().map_or(Ok(()), |heading| session.printer.line(heading))?;
                    session.printer.line(&known.long_id())?;
                    freed_bytes += sizes.get(known.id()).map_or(0, |size| size.writable_bytes);
                }
            }
        }
    }
    if filters.is_empty() {
        match client.engine().prune_task_layers(PruneTaskLayersRequest {}).await {
            Ok(pruned) => freed_bytes += pruned.into_inner().freed_bytes,
            Err(status) => refusals.keep(CliError::node(status)),
        }
    }
    if heading.is_none() {
        session.printer.line("")?;
    }
    Ok(freed_bytes)
}
