//! Reads the cluster object, and checks networks against its encryption.

use super::Session;
use crate::{client::Client, error::CliError};
use proto::{
    feature_level::is_current,
    model::Problems,
    wire::{Cluster, GetClusterRequest, NetworkSpec},
};
use tonic::Status;

/// Fetches the cluster object.
pub async fn cluster(client: &Client) -> Result<Cluster, Status> {
    Ok(client.control().get_cluster(GetClusterRequest {}).await?.into_inner())
}

/// Rejects an option that a leader of the previous release would ignore.
pub async fn require_current(client: &Client, flag: &'static str) -> Result<(), CliError> {
    if is_current(cluster(client).await.map_err(CliError::cluster)?.feature_level) {
        return Ok(());
    }
    Err(Problems::one(flag, "it needs a final upgrade: run `shoal swarm upgrade --finalize`").into())
}

/// Warns about networks whose MTU does not fit into the cluster's tunnels.
pub async fn warn_of_mtus(session: &Session, client: &Client, networks: &[NetworkSpec]) {
    for warning in deployment::pipeline::mtu_warnings(client, networks).await {
        session.printer.warning(&warning);
    }
}
