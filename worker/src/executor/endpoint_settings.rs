//! Applies the settings that only standalone containers have to their interfaces: MAC addresses, fixed IPv6 addresses and
//! routes from the host. The list of endpoints is empty for all other containers.

use super::{connection::ConnectError, node::Node};
use crate::network::endpoints::mac_address;
use proto::{
    blocking,
    model::{NetworkId, Task},
};
use std::net::Ipv4Addr;
use worker_core::{
    known::Known,
    network::{BridgePort, EndpointConfig, EndpointNetwork},
    own_task::is_own,
};
use worker_network::{Attachment, Container, Interface, InterfaceAddress};

/// Reads the stored endpoints of a task's container.
pub(super) async fn stored_endpoints(node: &Node, task: &Task) -> Result<Vec<EndpointConfig>, ConnectError> {
    if !is_own(task) {
        return Ok(Vec::new());
    }
    let (ledger, id) = (node.ledger.clone(), task.id);
    Ok(blocking(move || ledger.own_task(id)).await?.map(|own| own.endpoints).unwrap_or_default())
}

/// Gives a container an interface in a network with a sandbox, and returns the interface's addresses.
pub(super) async fn join_sandbox(
    node: &Node,
    (task, attachment): (&Task, &Attachment),
    endpoints: &[EndpointConfig],
    network: NetworkId,
    interface: Interface,
) -> Result<Vec<InterfaceAddress>, ConnectError> {
    let held = task.addresses.iter().find(|held| held.network == network);
    let number = held.ok_or(ConnectError::NoAddress(network))?.number;
    let endpoint = endpoints.iter().find(|endpoint| endpoint.id() == Some(network));
    // In a cluster network, a fixed IPv6 address is that of the host index.
    let ipv6 = endpoint.filter(|endpoint| !endpoint.is_cluster()).and_then(|endpoint| endpoint.ipv6);
    let addresses =
        node.network.overlays().join_as(task.id, network, Container { number, interface, ipv6 }).await?;
    if let Some(mac) = endpoint.and_then(|endpoint| mac_address(endpoint, &addresses)) {
        node.network.set_mac(attachment, interface, mac).await?;
    }
    Ok(addresses)
}

/// Returns a container's port in a network, if that has a Linux bridge.
pub(super) fn bridge_port(
    task: &Task,
    (endpoints, known): (&[EndpointConfig], &Known),
    network: NetworkId,
    interface: Interface,
) -> Option<BridgePort> {
    let (local, number) =
        (known.local.get(network)?, task.addresses.iter().find(|held| held.network == network)?.number);
    // A disconnect removes the endpoint before the task's connection.
    let default = EndpointConfig::detached(local.spec.internal);
    let endpoint = endpoints.iter().find(|endpoint| endpoint.id() == Some(network)).unwrap_or(&default);
    let addresses = local.bridge_addresses(number, endpoint.ipv6)?;
    let (mac, host_access) = (mac_address(endpoint, &addresses)?, task.spec.bypasses_node_access());
    Some(BridgePort { network, interface, addresses, mac, internal: local.spec.internal, host_access })
}

/// Sets the MAC address of a new link to the node-local network. Outside `bridge` the link also gets the address that was
/// requested for the first network, because programs expect that one on `eth0`.
pub(super) async fn set_node_mac(
    node: &Node,
    attachment: &Attachment,
    endpoints: &[EndpointConfig],
) -> Result<(), ConnectError> {
    let endpoint = endpoints.iter().find(|endpoint| endpoint.is_bridge()).or(endpoints.first());
    if let Some(mac) = endpoint.and_then(|endpoint| mac_address(endpoint, &attachment.addresses)) {
        node.network.set_mac(attachment, Interface(0), mac).await?;
    }
    Ok(())
}

/// Routes the host's traffic for a container's addresses in `bridge` and in local networks to it.
pub(super) async fn route_from_host(
    node: &Node,
    task: &Task,
    attachment: &Attachment,
    endpoints: &[EndpointConfig],
) -> Result<Attachment, ConnectError> {
    let routed = routed(task, attachment, endpoints, &node.networks.snapshot());
    Ok(node.network.set_routed(&attachment.task, routed).await?)
}

fn routed(
    task: &Task,
    attachment: &Attachment,
    endpoints: &[EndpointConfig],
    known: &Known,
) -> Vec<Ipv4Addr> {
    let Some(on_node) = attachment.ipv4() else { return Vec::new() };
    let address = |endpoint: &EndpointConfig| match endpoint.network {
        EndpointNetwork::Bridge => Some(on_node),
        EndpointNetwork::Local(id) => {
            let network = known.local.get(id).filter(|network| network.is_routed)?;
            Some(network.ipv4.address(task.addresses.iter().find(|held| held.network == id)?.number))
        }
        EndpointNetwork::Cluster(_) | EndpointNetwork::Detached => None,
    };
    let mut routed: Vec<Ipv4Addr> = endpoints.iter().filter_map(address).collect();
    // It is the source of connections to the gateway.
    if !routed.is_empty() && !routed.contains(&on_node) {
        routed.push(on_node);
    }
    routed
}
