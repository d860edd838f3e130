//! The RPCs for local networks, which need neither a cluster nor a quorum.

use crate::node::Node;
use proto::{
    model::{Name, NetworkId, Timestamp},
    wire::{
        CreateLocalNetworkRequest, ListLocalNetworksRequest, ListLocalNetworksResponse, LocalNetwork,
        RemoveLocalNetworkRequest, RemoveLocalNetworkResponse,
    },
};
use std::time::{SystemTime, UNIX_EPOCH};
use tonic::Status;
use worker::{PlaceError, StandaloneContainers};

/// Creates a local network. A manager rejects the name of a cluster network, which the local one would hide from containers.
pub async fn create(node: &Node, request: CreateLocalNetworkRequest) -> Result<LocalNetwork, Status> {
    let agent = node.engine().await?;
    let mut bits = [0; 16];
    getrandom::fill(&mut bits)
        .map_err(|error| Status::internal(format!("cannot generate a random ID: {error}")))?;
    let id = NetworkId::from_bits(u128::from_ne_bytes(bits));
    // Only a manager knows all of the cluster's subnets. A worker avoids those of the networks that it is in.
    let mut cluster = Vec::new();
    if let Some(manager) = node.snapshot().and_then(|snapshot| snapshot.manager) {
        let state = manager.store().snapshot();
        let name = request.spec.as_ref().and_then(|spec| spec.name.parse::<Name>().ok());
        if let Some(name) = name.filter(|name| state.network_named(name).is_some()) {
            return Err(Status::already_exists(format!(
                "network with name {name} already exists in the cluster: use that network, or choose another name"
            )));
        }
        cluster.extend(state.networks().map(|network| network.ipv4.subnet));
        // Configured pools are often inside the cluster's default pool, 10.0.0.0/8.
        if node.config.address_pools.is_empty() {
            cluster.extend(state.cluster().into_iter().flat_map(|it| it.spec.address_pools.ipv4.clone()));
        }
    }
    let cluster = cluster.into_iter().map(Into::into).collect();
    agent
        .own()
        .create_network(request, (id, now()), cluster, node.config.address_pools.clone())
        .await
        .map_err(Status::from)
}

/// Lists the predefined and the local networks.
pub async fn list(
    node: &Node,
    _request: ListLocalNetworksRequest,
) -> Result<ListLocalNetworksResponse, Status> {
    if let Some(agent) = node.existing_engine().await? {
        return Ok(agent.own().list_networks().await?);
    }
    let networks = StandaloneContainers::predefined_networks(node.config.bridge_subnet);
    Ok(ListLocalNetworksResponse { networks, cluster_networks: Vec::new() })
}

/// Removes a local network.
pub async fn remove(
    node: &Node,
    request: RemoveLocalNetworkRequest,
) -> Result<RemoveLocalNetworkResponse, Status> {
    let Some(agent) = node.existing_engine().await? else {
        return Err(PlaceError::not_removable(request.network).into());
    };
    agent.own().remove_network(&request.network).await?;
    Ok(RemoveLocalNetworkResponse {})
}

fn now() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
}
