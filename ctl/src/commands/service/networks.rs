//! The networks that services are in: names to ids, and ids to names.

use crate::{
    args::service::UpdateArgs,
    client::Client,
    commands::several::Refusals,
    error::CliError,
    parse::attachment::{self, Connection},
    spec::{self, NetworkIds},
};
use proto::{
    network_promotion::promote,
    wire::{GetNetworkRequest, ListNetworksRequest, Network, Service, control_client::ControlClient},
};
use std::collections::HashMap;
use tonic::transport::Channel;

/// Returns the IDs of the networks that an update names, or an error for all missing ones. A local network that it adds
/// becomes a cluster network.
pub async fn ids(client: &Client, args: &UpdateArgs) -> Result<NetworkIds, CliError> {
    let mut control = client.control();
    let added = args.network_add.iter().filter_map(|text| match attachment::parse(text) {
        Ok(Connection::Cluster(attachment)) => Some(attachment.network),
        Ok(Connection::Own(_)) | Err(_) => None,
    });
    let added: Vec<String> = added.collect();
    let mut promoted = added.clone();
    promote(&mut client.engine(), &mut control, &mut promoted).await.map_err(CliError::cluster)?;
    let promoted: HashMap<String, String> = added.into_iter().zip(promoted).collect();
    let mut refusals = Refusals::default();
    let mut ids = NetworkIds::new();
    for name in spec::networks_named(args) {
        let request = GetNetworkRequest { network: promoted.get(&name).unwrap_or(&name).clone() };
        let answer = control.get_network(request).await.map_err(CliError::cluster);
        ids.extend(refusals.take(answer)?.map(|network| (name, network.into_inner().id)));
    }
    refusals.finish().map(|()| ids)
}

/// The networks there are, if any of the services is in one.
pub async fn of(
    control: &mut ControlClient<Channel>,
    services: &[Service],
) -> Result<Vec<Network>, CliError> {
    let task = |service: &Service| service.spec.as_ref().and_then(|spec| spec.task.clone());
    if services.iter().filter_map(task).all(|task| task.attachments.is_empty()) {
        return Ok(Vec::new());
    }
    let all = control.list_networks(ListNetworksRequest {}).await.map_err(CliError::cluster)?;
    Ok(all.into_inner().networks)
}
