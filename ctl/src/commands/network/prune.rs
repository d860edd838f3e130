//! `network prune`.

use super::{
    Session,
    rm::remove,
    scope::{Endpoint, ScopedNetwork, Scopes},
};
use crate::{
    args::network::PruneArgs,
    client::Client,
    commands::{confirmation, several::Refusals},
    error::CliError,
    output::{networks, times},
    parse::filters,
};
use docker_core::{filters::Filters, network::local::as_network};
use proto::wire::ListNetworksRequest;
use tonic::Code;

/// Removes the networks that no service or container uses.
pub async fn run(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.filters, networks::PRUNE_FILTERS, |filters, problems| {
        networks::check_prune_filters(filters, times::now_ms(), problems);
    })?;
    if !args.force {
        let subject = " all custom networks not used by at least one service or container.";
        confirmation::ask(&session.printer, &confirmation::prune_question(subject, &args.filters))?;
    }
    let mut refusals = Refusals::default();
    remove_unused(session, &session.client().await?, &filters, &mut refusals).await?;
    refusals.finish()
}

/// Removes the unused networks of both scopes that match, and prints their names. Returns whether there were any.
pub(in crate::commands) async fn remove_unused(
    session: &Session,
    client: &Client,
    filters: &Filters,
    refusals: &mut Refusals,
) -> Result<bool, CliError> {
    let now_ms = times::now_ms();
    let scopes = Scopes::load(client).await?;
    let mut unused = Vec::new();
    for local in scopes.local.into_iter().filter(|network| !network.predefined && network.members.is_empty())
    {
        if let Some(network) = networks::unused(vec![as_network(&local)], filters, now_ms).first() {
            unused.push((networks::name(network).to_owned(), ScopedNetwork::Local(Box::new(local))));
        }
    }
    if scopes.endpoint != Endpoint::Engine {
        match client.control().list_networks(ListNetworksRequest {}).await {
            Ok(listed) => {
                for network in networks::unused(listed.into_inner().networks, filters, now_ms) {
                    unused.push((
                        networks::name(&network).to_owned(),
                        ScopedNetwork::Cluster(Box::new(network)),
                    ));
                }
            }
            // Local objects can be pruned without a quorum.
            Err(status) => refusals.keep(CliError::cluster(status)),
        }
    }
    let mut heading = Some("Deleted Networks:");
    for (name, network) in unused {
        match remove(client, &network).await {
            // It was removed or used after it was listed, or a service can roll back to it.
            Err(error)
                if [Code::NotFound, Code::FailedPrecondition, Code::Aborted]
                    .iter()
                    .any(|code| error.has_code(*code)) => {}
            removed => {
                if refusals.take(removed)?.is_some() {
                    heading.take().map_or(Ok(()), |heading| session.printer.line(heading))?;
                    session.printer.line(&name)?;
                }
            }
        }
    }
    Ok(heading.is_none())
}
