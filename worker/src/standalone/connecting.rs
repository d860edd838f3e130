//! The node's own containers that come into networks of the cluster, or leave them, after they were made.

use super::{Join, PlaceError, StandaloneContainers, StandaloneError};
use crate::blocking::blocking;
use proto::model::{NetworkId, Task, TaskConnection, TaskId, TaskNetwork, TaskState};
use std::time::Duration;
use tokio::time::timeout;
use worker_core::{agent::LocalCommand, own_task::FindError};

/// How long it may take until a container that runs has its networks; the node goes on by itself afterwards.
const CARRY_OUT_TIME_MAX: Duration = Duration::from_secs(30);

impl StandaloneContainers {
    /// Has a container be in one more network, and waits until it is if it runs.
    pub async fn connect(&self, container: &Task, join: Join) -> Result<(), StandaloneError> {
        let joining = self.0.joining.lock().await;
        let mut task = self.present(container.id).await?;
        let (name, network) = (task.spec.name.to_string(), join.network.clone());
        if task.status.state.is_terminal() {
            return Err(PlaceError::Ended(name).into());
        }
        if task.spec.task.network != TaskNetwork::Node {
            return Err(PlaceError::NoOwnNetwork(name).into());
        }
        // Known before anybody is asked, who would take it for a new one.
        if let Some(known) = self.connection_to(&mut task, &network) {
            let refused = match known.leaving {
                true => PlaceError::Leaving { name, network },
                false => PlaceError::Connected { name, network },
            };
            return Err(refused.into());
        }
        for joined in self.join(task.id, &task.spec, vec![join]).await? {
            let place = joined.address.network;
            // It was given by a part of its id.
            if task.connection(place).is_some() {
                return Err(PlaceError::Connected { name, network }.into());
            }
            task.addresses.push(joined.address);
            let aliases = joined.aliases;
            task.unusual.connections.push(TaskConnection {
                network: place,
                aliases,
                version: 0,
                leaving: false,
            });
        }
        self.wish_connected(task).await?;
        drop(joining);
        self.carried_out(container.id).await
    }

    /// Has a container that runs leave a network, given by name or id. Its address is given back once it has left.
    pub async fn disconnect(&self, container: &Task, network: &str) -> Result<(), StandaloneError> {
        let joining = self.0.joining.lock().await;
        let mut task = self.present(container.id).await?;
        let name = task.spec.name.to_string();
        if task.status.state != TaskState::Running {
            return Err(PlaceError::NotRunning(name).into());
        }
        let Some(connection) = self.connection_to(&mut task, network) else {
            return Err(PlaceError::NotConnected { name, network: network.to_owned() }.into());
        };
        // The agent forgets it once that is carried out, whether somebody waits here or not.
        connection.leaving = true;
        self.wish_connected(task).await?;
        drop(joining);
        self.carried_out(container.id).await
    }

    /// The connection of a container to a network that is given by name or id.
    fn connection_to<'a>(&self, task: &'a mut Task, network: &str) -> Option<&'a mut TaskConnection> {
        let known = self.0.node.networks.known().borrow().clone();
        let is_meant = |id: NetworkId| {
            id.to_string() == network
                || known.get(id).is_some_and(|table| table.info.name.as_str() == network)
        };
        task.unusual.connections.iter_mut().find(|connection| is_meant(connection.network))
    }

    async fn wish_connected(&self, Task { id, addresses, unusual, .. }: Task) -> Result<(), StandaloneError> {
        self.wish(LocalCommand::Connect { task: id, addresses, connections: unusual.connections.clone() })
            .await
    }

    /// Waits until a container has the networks that it is to have, or does not run.
    async fn carried_out(&self, id: TaskId) -> Result<(), StandaloneError> {
        let mut changes = self.0.board.changes();
        let done = async {
            loop {
                changes.mark_unchanged();
                let task = self.present(id).await?;
                let is_behind = task.status.connections_version < task.connections_version();
                if task.status.state != TaskState::Running || !is_behind {
                    return Ok(());
                }
                // Fails only when the sender is gone, which `self` holds.
                let _ = changes.changed().await;
            }
        };
        timeout(CARRY_OUT_TIME_MAX, done).await.unwrap_or(Err(PlaceError::Slow.into()))
    }

    /// A container as it is now.
    pub(super) async fn present(&self, id: TaskId) -> Result<Task, StandaloneError> {
        let node = self.0.node.clone();
        let task = blocking(move || node.ledger.task(id)).await?;
        Ok(task.ok_or_else(|| FindError::Missing(id.to_string()))?)
    }
}
