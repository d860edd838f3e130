//! Finds the new ingress ports of services that a node cannot publish, because a host process listens on them.

use crate::{client::Client, error::CliError, output::quote};
use docker_core::words;
use proto::wire::{CheckNetworksRequest, Service, published_port::Mode};

/// Returns a sentence for each port and node.
pub async fn faults(client: &Client, services: &[Service]) -> Result<Vec<String>, CliError> {
    let mut added = Vec::new();
    for service in services {
        let before = service.previous_spec.as_ref().map_or(&[][..], |it| &it.ports);
        let wanted = service
            .spec
            .iter()
            .flat_map(|it| &it.ports)
            .filter(|it| it.mode() != Mode::Host && !before.contains(it));
        for port in wanted {
            let assigned =
                service.ports.iter().find(|it| (it.target, it.protocol) == (port.target, port.protocol));
            let number = assigned.filter(|_| port.published == 0).unwrap_or(port).published;
            added.push(format!("{number}/{}", words::protocol(port.protocol())));
        }
    }
    if added.is_empty() {
        return Ok(Vec::new());
    }
    let request = CheckNetworksRequest { only_occupied_ports: true, ..Default::default() };
    let checked = client.control().check_networks(request).await.map_err(CliError::cluster)?;
    let mut faults = Vec::new();
    for node in checked.into_inner().nodes {
        let occupied =
            node.networks.iter().flat_map(|it| &it.occupied_ports).filter(|port| added.contains(port));
        faults.extend(occupied.map(|port| {
            format!(
                "a process on node {} holds port {port}: stop it, or publish another port",
                quote::escaped(&node.hostname)
            )
        }));
    }
    Ok(faults)
}
