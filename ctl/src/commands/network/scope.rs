//! The two scopes of networks: local to this node, and defined in the cluster.

use crate::{client::Client, error::CliError};
use docker_core::network::local;
use proto::wire::{GetNetworkRequest, InfoRequest, ListLocalNetworksRequest, LocalNetwork, Network, Role};
use tonic::{Code, Status};

/// The kind of daemon that a command is connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoint {
    /// A manager, or a node that is joining or locked. It has both scopes.
    Manager,
    /// A worker, or a node outside a cluster. It has only local networks.
    Engine,
    /// A cluster that is reached through a context. It has no local networks.
    Cluster,
}

impl Endpoint {
    /// Queries the daemon's role.
    pub async fn of(client: &Client) -> Endpoint {
        match client.node().info(InfoRequest::default()).await.map(tonic::Response::into_inner) {
            Ok(info) if info.state == "inactive" || info.role() == Role::Worker => Endpoint::Engine,
            Ok(_) => Endpoint::Manager,
            Err(_) => Endpoint::Cluster,
        }
    }
}

/// A network of either scope.
pub enum ScopedNetwork {
    /// It exists only on this node.
    Local(Box<LocalNetwork>),
    /// The managers store it.
    Cluster(Box<Network>),
}

/// The scopes that a daemon has.
pub struct Scopes {
    /// The kind of daemon.
    pub endpoint: Endpoint,
    /// Its local networks, including the predefined ones.
    pub local: Vec<LocalNetwork>,
}

impl Scopes {
    /// Queries the daemon's role and its local networks.
    pub async fn load(client: &Client) -> Result<Scopes, CliError> {
        let endpoint = Endpoint::of(client).await;
        if endpoint == Endpoint::Cluster {
            return Ok(Scopes { endpoint, local: Vec::new() });
        }
        let local = match client.engine().list_local_networks(ListLocalNetworksRequest {}).await {
            Ok(listed) => listed.into_inner().networks,
            // A locked or failing engine must not hide the cluster's networks, or the cluster's own error.
            Err(status)
                if endpoint == Endpoint::Manager
                    && matches!(status.code(), Code::FailedPrecondition | Code::Unavailable) =>
            {
                Vec::new()
            }
            Err(status) => return Err(CliError::node(status)),
        };
        Ok(Scopes { endpoint, local })
    }

    /// Finds a network: a local one by name or ID, then one of the cluster, then a local one by ID prefix.
    pub async fn find(&self, client: &Client, name: &str) -> Result<ScopedNetwork, CliError> {
        let is_exact = local::find_exact(&self.local, name).is_some();
        let found =
            local::find(&self.local, name).map(|network| ScopedNetwork::Local(Box::new(network.clone())));
        if is_exact || self.endpoint == Endpoint::Engine {
            let message =
                format!("network `{name}` was not found on this node: for cluster networks, use a manager");
            return found.ok_or_else(|| CliError::node(Status::not_found(message)));
        }
        match client.control().get_network(GetNetworkRequest { network: name.to_owned() }).await {
            Ok(network) => Ok(ScopedNetwork::Cluster(Box::new(network.into_inner()))),
            Err(status) if status.code() == Code::NotFound => found.ok_or_else(|| CliError::cluster(status)),
            Err(status) => Err(CliError::cluster(status)),
        }
    }
}
