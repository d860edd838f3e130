//! The replicated volumes of a drained node, which the leader switches to their standbys.

use super::{Session, own_name};
use crate::{
    client::Client,
    commands::{replication, retry},
    error::CliError,
    output::replication::{Goal, omit_switched},
};
use proto::wire::{GetNodeRequest, ListNodeDataRequest, ListNodeDataResponse, ReplicatedVolume};
use tonic::Status;

/// Lists a node's data, without the volumes that a drain switches over.
pub async fn remaining_data(
    client: &Client,
    request: ListNodeDataRequest,
) -> Result<ListNodeDataResponse, Status> {
    let mut listed = client.inventory().list_node_data(request.clone()).await?.into_inner();
    if let Some((id, volumes)) = replicated(client, &request.node).await? {
        omit_switched(&mut listed, &volumes, &id);
    }
    Ok(listed)
}

/// Waits until a node is the primary of no volume.
pub async fn wait(session: &Session, client: &mut Client, node: &str) -> Result<(), CliError> {
    let name = own_name::resolve(client, node).await?;
    let found =
        retry::until_over(session, client, async |client: &Client| replicated(client, &name).await.map(Some))
            .await?;
    if let Some((id, _)) = found {
        replication::wait(session, client, &Goal::Drained(id), false).await?;
    }
    Ok(())
}

/// Returns a node's ID and the cluster's replicated volumes, if it has any.
async fn replicated(client: &Client, node: &str) -> Result<Option<(String, Vec<ReplicatedVolume>)>, Status> {
    let volumes = replication::list(client).await?.volumes;
    if volumes.is_empty() {
        return Ok(None);
    }
    let node = client.control().get_node(GetNodeRequest { node: node.to_owned() }).await?.into_inner();
    Ok(Some((node.id, volumes)))
}
