//! Reads the cluster object, and checks networks against its encryption.

use super::Session;
use crate::{client::Client, output::encryption};
use proto::wire::{Cluster, GetClusterRequest, NetworkSpec};
use tonic::Status;

/// Fetches the cluster object.
pub async fn cluster(client: &Client) -> Result<Cluster, Status> {
    Ok(client.control().get_cluster(GetClusterRequest {}).await?.into_inner())
}

/// Warns about networks whose MTU does not fit into the cluster's tunnels.
pub async fn warn_of_mtus(session: &Session, client: &Client, networks: &[NetworkSpec]) {
    for warning in mtu_warnings(client, networks).await {
        session.printer.warning(&warning);
    }
}

/// Returns the warnings of [`warn_of_mtus`].
pub async fn mtu_warnings(client: &Client, networks: &[NetworkSpec]) -> Vec<String> {
    if networks.iter().all(|network| network.mtu.is_none()) {
        return Vec::new();
    }
    // The warning is advisory: if the managers are unreachable, the request itself reports it.
    let Ok(Cluster { encryption: Some(status), .. }) = cluster(client).await else { return Vec::new() };
    networks.iter().filter_map(|network| encryption::mtu_warning(network, &status)).collect()
}
