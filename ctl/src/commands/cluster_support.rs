//! Reads the cluster object, and checks networks against its encryption.

use super::Session;
use crate::client::Client;
use proto::wire::{Cluster, GetClusterRequest, NetworkSpec};
use tonic::Status;

/// Fetches the cluster object.
pub async fn cluster(client: &Client) -> Result<Cluster, Status> {
    Ok(client.control().get_cluster(GetClusterRequest {}).await?.into_inner())
}

/// Warns about networks whose MTU does not fit into the cluster's tunnels.
pub async fn warn_of_mtus(session: &Session, client: &Client, networks: &[NetworkSpec]) {
    for warning in deployment::pipeline::mtu_warnings(client, networks).await {
        session.printer.warning(&warning);
    }
}
