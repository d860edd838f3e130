//! Networks.

use crate::{ApiError, ApiResponse, Backend, Call, ClusterMembership, settling};
use docker_core::{
    matching,
    network::{InspectedNetwork, Surroundings, spec::NetworkBody},
    predefined::{self, is_predefined},
};
use http::StatusCode;
use proto::wire::{
    CreateNetworkRequest, GetNetworkRequest, InfoRequest, ListNetworksRequest, ListNodesRequest,
    ListServicesRequest, ListTasksRequest, Network, RemoveNetworkRequest,
};
use serde::Serialize;
use tonic::Code;

const FILTERS: &[&str] = &["dangling", "driver", "id", "label", "name", "scope", "type"];
const PRUNE_FILTERS: &[&str] = &["label", "label!"];

/// The networks that match, without those who use them. Nodes that are no managers know only their own.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let mut networks: Vec<Network> = predefined::networks().collect();
    if (backend.place)() == ClusterMembership::Manager {
        networks.extend(all(backend).await?);
    }
    networks.retain(|network| matching::network(network, &filters));
    let alone = Surroundings::default();
    let describe = |network| InspectedNetwork::new(network, &alone, false);
    Ok(ApiResponse::ok(&networks.into_iter().map(describe).collect::<Vec<_>>()))
}

/// One network.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    if let Some(own) = predefined::networks().find(|network| network.id == call.name) {
        return Ok(ApiResponse::ok(&InspectedNetwork::new(own, &Surroundings::default(), false)));
    }
    // Clients that look for a name among all kinds of objects give up at any other refusal.
    if (backend.place)() != ClusterMembership::Manager {
        return Err(ApiError::not_found("network", &call.name));
    }
    let network = backend.control()?.get_network(GetNetworkRequest { network: call.name.clone() }).await;
    let network = network.map_err(|status| ApiError::about("network", &call.name, status))?.into_inner();
    let around = surroundings(backend, vec![network.id.clone()]).await?;
    Ok(ApiResponse::ok(&InspectedNetwork::new(network, &around, call.query.flag("verbose"))))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    id: String,
    warning: &'static str,
}

/// Makes a network.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let body: NetworkBody = call.json().await?;
    if is_predefined(body.name()) {
        let message = format!("operation is not permitted on predefined {} network", body.name());
        return Err(ApiError::new(StatusCode::FORBIDDEN, message));
    }
    let spec = body.read()?;
    let exists = format!("network with name {} already exists", spec.name);
    let made = backend.control()?.create_network(CreateNetworkRequest { spec: Some(spec) }).await;
    let made = made.map_err(|status| ApiError::creating(exists, status))?.into_inner();
    Ok(ApiResponse::json(StatusCode::CREATED, &Created { id: made.id, warning: "" }))
}

/// Removes a network. Services are removed at once for docker's clients, who remove their networks right after them: those
/// that are still on their way out are waited for.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let name = &call.name;
    if is_predefined(name) {
        let message = format!("{name} is a pre-defined network and cannot be removed");
        return Err(ApiError::new(StatusCode::FORBIDDEN, message));
    }
    let removed = settling::remove_network(backend.control()?, name).await;
    removed.map_err(|status| ApiError::about("network", name, status))?;
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pruned {
    networks_deleted: Vec<String>,
}

/// Removes the networks that nobody uses.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(PRUNE_FILTERS)?;
    let mut networks_deleted = Vec::new();
    for Network { id, spec, .. } in matching::unused(all(backend).await?, &filters) {
        match backend.control()?.remove_network(RemoveNetworkRequest { network: id }).await {
            Ok(_) => networks_deleted.push(spec.unwrap_or_default().name),
            // Someone else was faster, or has begun to use it; or a service may go back to it.
            Err(status)
                if matches!(status.code(), Code::NotFound | Code::FailedPrecondition | Code::Aborted) => {}
            Err(status) => return Err(status.into()),
        }
    }
    Ok(ApiResponse::ok(&Pruned { networks_deleted }))
}

async fn all(backend: &Backend) -> Result<Vec<Network>, ApiError> {
    Ok(backend.control()?.list_networks(ListNetworksRequest {}).await?.into_inner().networks)
}

async fn surroundings(backend: &Backend, networks: Vec<String>) -> Result<Surroundings, ApiError> {
    let (mut for_services, mut for_nodes, mut for_tasks, mut local) =
        (backend.control()?, backend.control()?, backend.control()?, backend.node());
    let (services, nodes, tasks, info) = tokio::try_join!(
        for_services.list_services(ListServicesRequest {}),
        for_nodes.list_nodes(ListNodesRequest {}),
        for_tasks.list_tasks(ListTasksRequest { networks, brief: true, ..Default::default() }),
        local.info(InfoRequest {}),
    )?;
    Ok(Surroundings {
        services: services.into_inner().services,
        nodes: nodes.into_inner().nodes,
        tasks: tasks.into_inner().tasks,
        own_node: info.into_inner().node_id,
    })
}
