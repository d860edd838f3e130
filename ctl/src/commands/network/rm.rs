//! `network rm`.

use super::{
    Session,
    scope::{ScopedNetwork, Scopes},
};
use crate::{args::network::RmArgs, client::Client, commands::several::Refusals, error::CliError};
use proto::wire::{RemoveLocalNetworkRequest, RemoveNetworkRequest};
use tonic::Code;

/// Removes networks.
pub async fn run(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let scopes = Scopes::load(&client).await?;
    let mut refusals = Refusals::default();
    for name in args.networks {
        let removed = match scopes.find(&client, &name).await {
            Ok(network) => remove(&client, &network).await,
            Err(error) => Err(error),
        };
        match removed {
            Err(error) if args.force && error.has_code(Code::NotFound) => {}
            removed => {
                if refusals.take(removed)?.is_some() {
                    session.printer.line(&name)?;
                }
            }
        }
    }
    refusals.finish()
}

/// Removes a network by its ID, because its name may have been reused.
pub(super) async fn remove(client: &Client, network: &ScopedNetwork) -> Result<(), CliError> {
    match network {
        ScopedNetwork::Local(network) => {
            let request = RemoveLocalNetworkRequest { network: network.id.clone() };
            client.engine().remove_local_network(request).await.map(drop).map_err(CliError::node)
        }
        ScopedNetwork::Cluster(network) => {
            let request = RemoveNetworkRequest { network: network.id.clone() };
            client.control().remove_network(request).await.map(drop).map_err(CliError::cluster)
        }
    }
}
