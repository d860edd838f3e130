//! The cluster networks of a replaced Compose project, which docker-compose 1.x creates on a manager. They have the names, and
//! possibly the subnets, of the stack's networks.

use super::{POLL_PERIOD, local_containers};
use crate::{client::Client, error::CliError};
use proto::{
    model::writers::COMPOSE_PROJECT_LABEL,
    wire::{
        ConnectContainerRequest, CreateNetworkRequest, DisconnectContainerRequest, ListNetworksRequest,
        NetworkAttachment, NetworkSpec, RemoveNetworkRequest, StackSpec,
    },
};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Code;

/// How long the node may take to return the addresses of stopped containers.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// What was changed, so that a failed takeover can undo it.
#[derive(Default)]
pub(super) struct Released {
    networks: Vec<NetworkSpec>,
    connections: Vec<ConnectContainerRequest>,
}

impl Released {
    /// Disconnects the stopped containers from the project's networks that the stack defines too, and removes those.
    pub(super) async fn release(
        &mut self,
        client: &Client,
        stack: &StackSpec,
        containers: &[&str],
    ) -> Result<(), CliError> {
        let listed =
            client.control().list_networks(ListNetworksRequest {}).await.map_err(CliError::cluster)?;
        let local = local_containers(client)
            .await?
            .into_iter()
            .filter_map(|it| Some((it.task?.id, it.details?.endpoints)));
        let members = Vec::from_iter(local.filter(|(id, _)| containers.contains(&id.as_str())));
        for (id, spec) in listed.into_inner().networks.into_iter().filter_map(|it| Some((it.id, it.spec?))) {
            if spec.labels.get(COMPOSE_PROJECT_LABEL) != Some(&stack.name)
                || stack.networks.iter().all(|it| it.name != spec.name)
            {
                continue;
            }
            for (container, endpoints) in &members {
                let Some(endpoint) = endpoints.iter().find(|it| it.network_id == id) else { continue };
                let request =
                    DisconnectContainerRequest { container: container.clone(), network: id.clone() };
                client.node().disconnect_container(request).await.map_err(CliError::node)?;
                let network = NetworkAttachment {
                    network: spec.name.clone(),
                    aliases: endpoint.aliases.clone(),
                    ..Default::default()
                };
                self.connections.push(ConnectContainerRequest {
                    container: container.clone(),
                    network: Some(network),
                    options: endpoint.options.clone(),
                });
            }
            remove(client, id).await?;
            self.networks.push(spec);
        }
        Ok(())
    }

    /// Creates the networks again, and connects the containers.
    pub(super) async fn restore(&self, client: &Client) -> Result<(), CliError> {
        for spec in &self.networks {
            match client.control().create_network(CreateNetworkRequest { spec: Some(spec.clone()) }).await {
                Err(status) if status.code() != Code::AlreadyExists => return Err(CliError::cluster(status)),
                _ => {}
            }
        }
        for request in self.connections.iter().cloned() {
            client.node().connect_container(request).await.map_err(CliError::node)?;
        }
        Ok(())
    }
}

/// Removes a network once it is no longer in use.
async fn remove(client: &Client, network: String) -> Result<(), CliError> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match client.control().remove_network(RemoveNetworkRequest { network: network.clone() }).await {
            Err(status) if status.code() == Code::FailedPrecondition && Instant::now() < deadline => {
                sleep(POLL_PERIOD).await
            }
            removed => return removed.map(drop).map_err(CliError::cluster),
        }
    }
}
