//! Connects standalone containers to networks and disconnects them, whether they run or not.

use super::{
    Join, PlaceError, StandaloneContainers, StandaloneError,
    addresses::{Leases, is_macvlan},
};
use proto::{
    error_chain::Chain,
    model::{NetworkId, Task, TaskConnection, TaskId, TaskNetwork, TaskState},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;
use tracing::warn;
use worker_core::{
    agent::LocalCommand,
    network::{EndpointConfig, endpoint},
    own_task::{Joined, is_active},
    tables::TablesUpdate,
};

/// How long a request waits for its change to be applied to a running container. The node keeps retrying afterwards.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);

impl StandaloneContainers {
    /// Connects a container to a network. If it runs, waits until it has the interface.
    pub async fn connect(&self, container: &Task, join: Join) -> Result<(), StandaloneError> {
        let lock = self.lock(container.id).await;
        let mut endpoint = self.resolve(join)?;
        let (mut task, mut endpoints) = self.changeable(container.id).await?;
        let name = task.spec.name.to_string();
        let is_running = is_active(&task);
        if is_running {
            check_new(&name, &endpoints, &endpoint)?;
            self.check_live_change(&name, &endpoints, &endpoint)?;
            if endpoint.is_bridge() && endpoint.mac.is_some() {
                return Err(PlaceError::NeedsStop { name, change: "set the MAC address in `bridge`" }.into());
            }
            if endpoint.id().is_some_and(|id| task.connection(id).is_some()) {
                return Err(PlaceError::Leaving { name, network: endpoint.name }.into());
            }
        }
        let mut leases = Leases::new(self, task.id);
        // Only a lease shows whether a cluster network exists. That of a stopped container is returned again.
        if is_running || endpoint.is_cluster() {
            leases.acquire(&task, &mut endpoint).await?;
        }
        if is_running {
            // The lease has resolved the name of a cluster network.
            check_new(&name, &endpoints, &endpoint)?;
        }
        if is_running && endpoint.id().is_some_and(|id| task.connection(id).is_some()) {
            return Err(PlaceError::Leaving { name, network: endpoint.name }.into());
        }
        // As in Docker, connecting a stopped container again replaces the endpoint's settings.
        match endpoints.iter_mut().find(|other| other.shares_network_with(&endpoint)) {
            Some(existing) => *existing = endpoint,
            None => endpoints.push(endpoint),
        }
        self.store_endpoints(task.id, &endpoints).await?;
        if !is_running {
            return Ok(());
        }
        for Joined { address, aliases } in leases.joined.clone() {
            task.addresses.push(address);
            let connection = TaskConnection { network: address.network, aliases, version: 0, leaving: false };
            task.unusual.connections.push(connection);
        }
        self.reconnect(task).await?;
        self.announce(container.id, &endpoints);
        drop(leases);
        drop(lock);
        self.until_applied(container.id).await
    }

    /// Disconnects a container from a network, given by name or ID. If it runs, waits until the interface is gone.
    pub async fn disconnect(&self, container: &Task, network: &str) -> Result<(), StandaloneError> {
        let lock = self.lock(container.id).await;
        let (mut task, mut endpoints) = self.changeable(container.id).await?;
        let name = task.spec.name.to_string();
        let Some(index) = endpoint::position(&endpoints, network) else {
            return Err(self.not_connected(name, network).into());
        };
        let removed = endpoints.remove(index);
        let is_running = is_active(&task);
        if is_running {
            self.check_live_change(&name, &endpoints, &removed)?;
        }
        if endpoints.is_empty() {
            endpoints.push(EndpointConfig::detached(true));
        }
        self.store_endpoints(task.id, &endpoints).await?;
        if !is_running {
            return Ok(());
        }
        // Its address is released once it has left, whether or not this request still waits.
        for connection in task.unusual.connections.iter_mut() {
            connection.leaving |= removed.id() == Some(connection.network);
        }
        self.reconnect(task).await?;
        self.announce(container.id, &endpoints);
        drop(lock);
        self.until_applied(container.id).await?;
        let _lock = self.lock(container.id).await;
        // A container that is still starting has not left yet, and another request may have connected it again.
        let task = self.0.board.own_task(container.id).filter(is_active);
        let has_left = |id| task.as_ref().is_none_or(|it| it.addresses.iter().all(|held| held.network != id));
        self.return_leases_of(container.id, |id| removed.id() == Some(id) && has_left(id)).await;
        Ok(())
    }

    /// Removes the cluster's networks from a node that has left it, and disconnects all containers from them. Idempotent.
    pub(crate) async fn leave_cluster_networks(&self) {
        if let Err(error) = self.0.node.networks.take(TablesUpdate { full: true, ..TablesUpdate::default() })
        {
            warn!(%error, "cannot remove the cluster's networks");
        }
        let tasks = match self.tasks().await {
            Ok(tasks) => tasks,
            Err(error) => {
                warn!(error = %Chain(&error), "cannot list the containers in cluster networks");
                return;
            }
        };
        for task in tasks {
            if let Err(error) = self.leave_cluster(task.id).await {
                warn!(container = %task.spec.name, error = %Chain(&error), "cannot disconnect container from cluster networks");
            }
        }
    }

    async fn leave_cluster(&self, id: TaskId) -> Result<(), StandaloneError> {
        let _lock = self.lock(id).await;
        let (own, mut task) = (self.record(id).await?, self.current(id)?);
        let before = self.endpoints_of(&task, &own.endpoints);
        let endpoints = endpoint::without_cluster(before.clone());
        if endpoints != before {
            self.store_endpoints(id, &endpoints).await?;
        }
        let networks = &self.0.node.networks;
        if !is_active(&task) || task.connections.iter().all(|it| networks.is_local(it.network)) {
            return Ok(());
        }
        for connection in task.unusual.connections.iter_mut() {
            connection.leaving |= !networks.is_local(connection.network);
        }
        self.reconnect(task).await?;
        self.announce(id, &endpoints);
        Ok(())
    }

    /// Returns a container's task and the endpoints of its networks, if it has a network namespace of its own.
    async fn changeable(&self, id: TaskId) -> Result<(Task, Vec<EndpointConfig>), StandaloneError> {
        let (own, task) = (self.record(id).await?, self.current(id)?);
        if task.spec.task.network != TaskNetwork::Node || own.options.network_container.is_some() {
            return Err(PlaceError::NoOwnNetwork(task.spec.name.to_string()).into());
        }
        let mut endpoints = self.endpoints_of(&task, &own.endpoints);
        endpoints.retain(|endpoint| !endpoint.is_detached());
        Ok((task, endpoints))
    }

    /// Rejects a live change that involves a macvlan network, whose interfaces are set up only at a start.
    fn check_live_change(
        &self,
        name: &str,
        others: &[EndpointConfig],
        changed: &EndpointConfig,
    ) -> Result<(), PlaceError> {
        let known = self.0.node.networks.snapshot();
        if others.iter().chain([changed]).any(|endpoint| is_macvlan(endpoint, &known)) {
            let change = "connect or disconnect with a macvlan network";
            return Err(PlaceError::NeedsStop { name: name.to_owned(), change });
        }
        Ok(())
    }

    /// Returns the error for a network that a container is not in, which may not exist at all.
    fn not_connected(&self, name: String, network: &str) -> PlaceError {
        let join =
            Join { network: network.to_owned(), aliases: BTreeSet::new(), options: Default::default() };
        match self.resolve(join) {
            Err(missing @ PlaceError::Local(_)) => missing,
            Ok(_) | Err(_) => PlaceError::NotConnected { name, network: network.to_owned() },
        }
    }

    /// Makes the agent apply a task's connections and its stored endpoints. The caller holds the container's lock.
    pub(super) async fn reconnect(&self, mut task: Task) -> Result<(), StandaloneError> {
        if task.connections.is_empty() {
            // The agent tracks a change by the version of a connection, and `bridge` has none. It drops this one afterwards.
            let (network, aliases) = (NetworkId::from_bits(0), BTreeSet::new());
            task.unusual.connections.push(TaskConnection { network, aliases, version: 0, leaving: true });
        }
        let connections = task.connections.clone();
        self.wish(LocalCommand::Connect { task: task.id, addresses: task.addresses, connections }).await
    }

    /// Waits until a container has the networks of its task, or does not run.
    async fn until_applied(&self, id: TaskId) -> Result<(), StandaloneError> {
        let mut changes = self.0.board.changes();
        let is_behind = || {
            self.0.board.own_task(id).is_some_and(|task| {
                task.status.state == TaskState::Running
                    && task.status.connections_version < task.connections_version()
            })
        };
        let applied = async {
            while is_behind() {
                // Fails only when the sender is gone, which `self` holds.
                let _ = changes.changed().await;
            }
        };
        timeout(APPLY_TIMEOUT, applied).await.map_err(|_| PlaceError::Slow.into())
    }
}

/// Rejects an endpoint in a network that the container is already in.
fn check_new(name: &str, endpoints: &[EndpointConfig], new: &EndpointConfig) -> Result<(), PlaceError> {
    let has_id = |other: &EndpointConfig| other.id().is_some_and(|id| id.to_string() == new.name);
    match endpoints.iter().find(|other| other.shares_network_with(new) || has_id(other)) {
        Some(other) => Err(PlaceError::Connected { name: name.to_owned(), network: other.name.clone() }),
        None => Ok(()),
    }
}
