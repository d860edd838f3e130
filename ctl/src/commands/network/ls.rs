//! `network ls`.

use super::{
    Session,
    scope::{Endpoint, Scopes},
};
use crate::{
    args::network::LsArgs,
    error::CliError,
    output::{listing, networks},
    parse::filters,
};
use proto::wire::ListNetworksRequest;

/// Lists local and cluster networks. Without a quorum, it lists the local ones and then fails.
pub async fn run(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, networks::FILTERS, networks::check_filters)?;
    let client = session.client().await?;
    let Scopes { endpoint, mut local } = Scopes::load(&client).await?;
    // Scripts on managers expect only networks that someone created.
    if endpoint == Endpoint::Manager && !session.is_docker() && filters.values("type").is_empty() {
        local.retain(|network| !network.predefined);
    }
    let (mut cluster, mut outcome) = (Vec::new(), Ok(()));
    if endpoint != Endpoint::Engine {
        match client.control().list_networks(ListNetworksRequest {}).await {
            Ok(listed) => cluster = listed.into_inner().networks,
            Err(status) if local.is_empty() => return Err(CliError::cluster(status)),
            Err(status) => outcome = Err(CliError::cluster(status)),
        }
    }
    let format = listing::Format::choose(&networks::LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = networks::rows(cluster, &local, &filters, !args.no_trunc);
    session.printer.data(listing::render(&networks::LISTING, &format, rows)?)?;
    outcome
}
