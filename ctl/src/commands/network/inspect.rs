//! `network inspect`.

use super::{
    Session,
    scope::{ScopedNetwork, Scopes},
};
use crate::{
    args::network::NetworkInspectArgs,
    client::Client,
    commands::{inspection, node::own_name, several::Refusals},
    error::CliError,
};
use docker_core::network::{InspectedNetwork, Surroundings};
use proto::wire::{ListNodesRequest, ListServicesRequest, ListTasksRequest};

/// Prints local and cluster networks in Docker's JSON format.
pub async fn run(session: &Session, args: NetworkInspectArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let scopes = Scopes::load(&client).await?;
    let mut refusals = Refusals::default();
    let mut found = Vec::new();
    for name in &args.networks {
        found.extend(refusals.take(scopes.find(&client, name).await)?);
    }
    inspection::print(session, &describe(&client, found, args.verbose).await?, args.format.as_deref())?;
    refusals.finish()
}

/// Describes each network. With `verbose`, cluster networks include their services and tasks.
pub async fn describe(
    client: &Client,
    networks: Vec<ScopedNetwork>,
    verbose: bool,
) -> Result<Vec<InspectedNetwork>, CliError> {
    let cluster_id = |network: &ScopedNetwork| match network {
        ScopedNetwork::Cluster(network) => Some(network.id.clone()),
        ScopedNetwork::Local(_) => None,
    };
    let ids: Vec<String> = networks.iter().filter_map(cluster_id).collect();
    let around = if ids.is_empty() { Surroundings::default() } else { surroundings(client, ids).await? };
    let inspected = |network: ScopedNetwork| match network {
        ScopedNetwork::Cluster(network) => InspectedNetwork::new(*network, &around, verbose),
        ScopedNetwork::Local(network) => InspectedNetwork::local(*network),
    };
    Ok(networks.into_iter().map(inspected).collect())
}

async fn surroundings(client: &Client, networks: Vec<String>) -> Result<Surroundings, CliError> {
    let (mut for_services, mut for_nodes, mut for_tasks) =
        (client.control(), client.control(), client.control());
    let (services, nodes, tasks) = tokio::try_join!(
        for_services.list_services(ListServicesRequest {}),
        for_nodes.list_nodes(ListNodesRequest {}),
        for_tasks.list_tasks(ListTasksRequest { networks, brief: true, ..Default::default() }),
    )
    .map_err(CliError::cluster)?;
    Ok(Surroundings {
        services: services.into_inner().services,
        nodes: nodes.into_inner().nodes,
        tasks: tasks.into_inner().tasks,
        own_node: own_name::own_id(client).await?,
    })
}
