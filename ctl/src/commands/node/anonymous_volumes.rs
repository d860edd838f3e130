//! The anonymous volumes that a plain `node drain` moves.

use super::{Session, own_name, switchover};
use crate::{client::Client, commands::volume_backups::operation::Operations, error::CliError};
use proto::{
    model::anonymous_volumes::is_of_service,
    wire::{ListNodeDataRequest, NodeData},
};

/// Returns whether any of the nodes has one. The drain itself reports an unknown node or a missing permission.
pub async fn are_on(client: &Client, nodes: &[String]) -> bool {
    for node in nodes {
        if list(client, node).await.is_ok_and(|volumes| !volumes.is_empty()) {
            return true;
        }
    }
    false
}

/// Moves them to other nodes. If one cannot move, its task waits like that of a named volume, so this only warns.
pub async fn move_away(
    session: &Session,
    operations: &mut Operations<'_>,
    node: &str,
) -> Result<(), CliError> {
    let source = own_name::resolve(&operations.client, node).await?;
    let volumes = list(&operations.client, node).await?;
    let mut moved: Vec<String> = Vec::new();
    for volume in volumes {
        if moved.contains(&volume) {
            continue;
        }
        match operations.relocate(&volume, Some(source.clone()), String::new()).await {
            Ok(operation) => moved.extend(operation.volumes),
            Err(error @ CliError::Canceled(_)) => return Err(error),
            Err(error) => {
                session.printer.warning(&format!("volume {volume} was not moved: {}", error.report()))
            }
        }
    }
    Ok(())
}

async fn list(client: &Client, node: &str) -> Result<Vec<String>, CliError> {
    let request = ListNodeDataRequest { node: own_name::resolve(client, node).await? };
    let response = switchover::remaining_data(client, request).await.map_err(CliError::cluster)?;
    Ok(movable(&response.data))
}

/// Returns the anonymous volumes of services that no other data keeps on the node.
fn movable(data: &[NodeData]) -> Vec<String> {
    let has_only_anonymous = |service: &String| {
        data.iter().filter(|it| it.services.contains(service)).all(|it| is_of_service(&it.name, service))
    };
    let movable =
        data.iter().filter(|it| !it.services.is_empty() && it.services.iter().all(has_only_anonymous));
    movable.map(|it| it.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_drain_moves_no_volume_of_a_service_that_also_has_a_named_one() {
        let data = [("web.1_data", "web"), ("db.1_data", "db"), ("rows", "db")].map(|(name, service)| {
            NodeData { name: name.into(), services: vec![service.into()], ..Default::default() }
        });
        assert_eq!(movable(&data), ["web.1_data"]);
    }
}
