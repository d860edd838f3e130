//! Warns about the data that stays on a node when it is drained or removed.

use super::{own_name, switchover};
use crate::{builds::counted, client::Client, error::CliError};
use proto::wire::{ListNodeDataRequest, ListNodeDataResponse, NodeData, NodeSnapshots};
use tonic::Code;

/// What happens to a node.
#[derive(Debug, Clone, Copy)]
pub enum Departure {
    /// It is drained, and can return.
    Drain,
    /// It is removed from the cluster.
    Removal,
}

/// Returns the warning for a node with data. Call it before the change: a removal drops records, and a drained leader steps down.
pub async fn warning(client: &Client, node: &str, departure: Departure) -> Result<Option<String>, CliError> {
    let request = ListNodeDataRequest { node: own_name::resolve(client, node).await? };
    let listed = match departure {
        Departure::Drain => switchover::remaining_data(client, request).await,
        Departure::Removal => {
            client.inventory().list_node_data(request).await.map(tonic::Response::into_inner)
        }
    };
    match listed {
        Ok(listed) => Ok(describe_all(node, &listed, departure)),
        Err(status) if matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded) => {
            Err(CliError::cluster(status))
        }
        // The change itself reports an unknown node or a missing permission.
        Err(_) => Ok(None),
    }
}

/// Describes the volumes and the snapshots that stay on a node, if there are any.
pub fn describe_all(node: &str, listed: &ListNodeDataResponse, departure: Departure) -> Option<String> {
    // A drain copies the snapshots first.
    let abandoned =
        describe_snapshots(node, &listed.snapshots).filter(|_| matches!(departure, Departure::Removal));
    describe(node, &listed.data, departure)
        .into_iter()
        .chain(abandoned)
        .reduce(|one, other| format!("{one}\n{other}"))
}

/// Names the snapshots that only one node holds.
pub fn describe_snapshots(node: &str, snapshots: &[NodeSnapshots]) -> Option<String> {
    let held = snapshots.iter().filter(|it| it.count > 0);
    let counts =
        Vec::from_iter(held.map(|it| format!("{} of {}", counted(it.count as usize, "snapshot"), it.volume)));
    (!counts.is_empty()).then(|| format!("node {node} has the only copy of {}", counts.join(", ")))
}

/// Whether a service needs the data, and a drain moves it.
pub fn is_used_volume(data: &NodeData) -> bool {
    data.is_movable.unwrap_or(!data.name.starts_with('/')) && !data.services.is_empty()
}

fn describe(node: &str, data: &[NodeData], departure: Departure) -> Option<String> {
    if data.is_empty() {
        return None;
    }
    let mut lines = vec![match departure {
        Departure::Drain => format!("node {node} has data that does not move with its tasks:"),
        Departure::Removal => format!("node {node} has data that the cluster can no longer reach:"),
    }];
    for NodeData { name, services, .. } in data {
        let kind = if name.starts_with('/') { "host path" } else { "volume" };
        let waiting = if services.is_empty() { "no service".to_owned() } else { services.join(", ") };
        lines.push(format!("  {kind} {name}: {waiting} will wait for it"));
    }
    if data.iter().any(is_used_volume) {
        lines.push(match departure {
            Departure::Drain => format!("To move the volumes: shoal node drain {node}"),
            Departure::Removal => "To restore a snapshot: shoal volume restore NAME".to_owned(),
        });
    }
    if matches!(departure, Departure::Drain)
        && data.iter().any(|it| it.is_movable == Some(false) && !it.services.is_empty())
    {
        lines.push("To move a host directory: shoal volume move NAME NODE".to_owned());
    }
    if data.iter().any(|data| !data.services.is_empty()) {
        lines.push(match departure {
            Departure::Drain => {
                format!("To resume on this node: shoal node update --availability active {node}")
            }
            Departure::Removal => {
                "To restore an archive: shoal volume import --node NODE -i FILE NAME".to_owned()
            }
        });
        lines.push("To use a copy on another node: shoal volume adopt --node NODE NAME".to_owned());
        lines.push("To start without the data: shoal service leave-data SERVICE".to_owned());
    }
    Some(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_names_the_data_the_waiting_services_and_the_next_steps() {
        let data = [
            NodeData {
                name: "/srv/uploads".into(),
                services: vec!["web".into(), "worker".into()],
                ..Default::default()
            },
            NodeData { name: "old".into(), services: Vec::new(), ..Default::default() },
        ];
        let expected = "\
node w1 has data that does not move with its tasks:
  host path /srv/uploads: web, worker will wait for it
  volume old: no service will wait for it
To resume on this node: shoal node update --availability active w1
To use a copy on another node: shoal volume adopt --node NODE NAME
To start without the data: shoal service leave-data SERVICE";
        assert_eq!(describe("w1", &data, Departure::Drain).unwrap(), expected);
        assert_eq!(describe("w1", &[], Departure::Removal), None);
    }

    #[test]
    fn the_first_remedy_for_a_volume_keeps_its_data() {
        let data = [NodeData { name: "db".into(), services: vec!["db".into()], ..Default::default() }];
        for (departure, remedy) in [
            (Departure::Drain, "To move the volumes: shoal node drain w1"),
            (Departure::Removal, "To restore a snapshot: shoal volume restore NAME"),
        ] {
            assert_eq!(describe("w1", &data, departure).unwrap().lines().nth(2), Some(remedy));
        }
    }
}
