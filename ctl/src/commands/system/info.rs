//! `system info`.

use super::Session;
use crate::{
    args::system::InfoArgs,
    client::Client,
    commands::inspection,
    error::CliError,
    output::info::{Info, text},
};
use proto::wire::{Cluster, GetClusterRequest, InfoRequest, Role};
use std::time::Duration;
use tokio::time::timeout;

/// How long the managers may take to tell of the cluster's settings.
const PATIENCE: Duration = Duration::from_secs(2);

/// Shows what this node is.
pub async fn run(session: &Session, args: InfoArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let mut info = client.node().info(InfoRequest::default()).await.map_err(CliError::node)?.into_inner();
    let mut cluster = None;
    if info.state == "active" && info.role() == Role::Manager && info.error.is_empty() {
        match self::cluster(&client).await {
            Ok(found) => cluster = Some(found),
            // What the node says of itself is shown in any case.
            Err(reason) => info.error = reason,
        }
    }
    match args.format.as_deref() {
        None => Ok(session.printer.data(text(&info, cluster.as_ref()))?),
        format => inspection::print(session, &[Info::new(info, cluster.as_ref())], format),
    }
}

/// Fetches the cluster object, or returns why it is unavailable.
async fn cluster(client: &Client) -> Result<Cluster, String> {
    let mut control = client.control();
    match timeout(PATIENCE, control.get_cluster(GetClusterRequest {})).await {
        Ok(Ok(cluster)) => Ok(cluster.into_inner()),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err(format!(
            "the cluster has no leader, or the leader did not respond within {PATIENCE:?}: quorum requires more than \
             half of the managers to be running and connected. See 'shoal node ls'"
        )),
    }
}
