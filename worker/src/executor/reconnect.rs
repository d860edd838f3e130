//! Connects a running container to networks, and disconnects it.

use super::{
    connection::{ConnectError, WayOut, access_of, dns_client, networks_of},
    endpoint_settings::{bridge_port, join_sandbox, route_from_host, set_node_mac, stored_endpoints},
    name_lookup::name_lookup,
    node::Node,
};
use crate::{
    ledger::LedgerError,
    network::{
        host_ports::{PortError, check_publishable, host_ports},
        networks::NetworkFault,
    },
};
use futures::future::try_join_all;
use proto::{
    blocking,
    model::{HostIp, NetworkId, NetworkInfo, NetworkKind, Task, TaskConnection},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tracing::warn;
use worker_core::{
    known::Known,
    network::{EndpointConfig, LedgerError as NetworkLedgerError},
};
use worker_network::{Attachment, HostPort, Interface, NetworkError};

/// Waits until the networks that a task was connected to can be used. It may be dropped.
pub(super) async fn await_connections(node: &Node, task: &Task) -> Result<(), NetworkFault> {
    let wanted = wanted(task).map(|connection| node.networks.ready(connection.network));
    try_join_all(wanted).await.map(drop)
}

/// Makes a container that runs have an interface in each network of its task and in no other, and know the
/// names there. What is so already stays as it is. It is not to be dropped before it is done.
pub(super) async fn reconnect(node: &Arc<Node>, task: &Task) -> Result<(), ConnectError> {
    let overlays = node.network.overlays();
    let leaving = |network| task.connection(network).is_some_and(|connection| connection.leaving);
    let numbers: BTreeMap<NetworkId, u32> = task
        .addresses
        .iter()
        .filter(|held| !leaving(held.network))
        .map(|held| (held.network, held.number))
        .collect();
    let mut joined = BTreeMap::new();
    for network in overlays.list() {
        let Some(held) = overlays.containers(network).await.remove(&task.id) else { continue };
        if numbers.get(&network) == Some(&held.number) {
            joined.insert(network, held.interface);
        } else {
            overlays.leave(task.id, network).await?;
        }
    }
    // A task that was given a network of its own has an attachment for as long as its container runs.
    let Some(mut attachment) = node.network.attachment(&task.id.to_string()) else { return Ok(()) };
    let (endpoints, known) = (stored_endpoints(node, task).await?, node.networks.snapshot());
    if !endpoints.is_empty() {
        node.network.set_eth1_alias(&attachment, false).await?;
        attachment = relink(node, task, &attachment, (&endpoints, &known), &mut joined).await?;
    }
    // Interfaces in macvlan networks do not change while a container runs.
    let is_macvlan =
        |id: NetworkId| known.get(id).is_some_and(|it| matches!(it.info.kind, NetworkKind::Macvlan(_)));
    let missing: Vec<NetworkId> =
        wanted(task).map(|it| it.network).filter(|id| !joined.contains_key(id) && !is_macvlan(*id)).collect();
    for network in missing {
        let taken = interfaces_of_service(task, &attachment).chain(joined.values().copied());
        let interface = free_interface(&attachment, taken)?;
        join_sandbox(node, (task, &attachment), &endpoints, network, interface).await?;
        joined.insert(network, interface);
    }
    node.network.set_eth1_alias(&attachment, true).await?;
    for connection in task.connections.iter() {
        if connection.leaving {
            node.networks.release_local(task.id, Some(connection.network));
        }
    }
    name(node, task, &attachment, &endpoints).await
}

/// Adds, changes or removes a standalone container's link to the node-local network and its bridge ports, with its routes and
/// published ports. A network that has the link's name, `eth0`, is left and removed from `joined`, to get another name.
async fn relink(
    node: &Node,
    task: &Task,
    before: &Attachment,
    (endpoints, known): (&[EndpointConfig], &Known),
    joined: &mut BTreeMap<NetworkId, Interface>,
) -> Result<Attachment, ConnectError> {
    let infos: Vec<&NetworkInfo> =
        networks_of(task).into_iter().filter_map(|id| known.get(id)).map(|it| &it.info).collect();
    let is_linked = WayOut::choose((endpoints, known), &infos, !before.addresses.is_empty()) == WayOut::Node;
    let is_new = is_linked && before.addresses.is_empty();
    let at_eth0 =
        joined.iter().find(|(_, interface)| **interface == Interface(0)).map(|(network, _)| *network);
    if let Some(network) = at_eth0.filter(|_| is_new) {
        node.network.overlays().leave(task.id, network).await?;
        joined.remove(&network);
    }
    let mut ports = before.bridges.clone();
    ports.retain(|port| {
        wanted(task).any(|it| it.network == port.network) && !(is_new && port.interface == Interface(0))
    });
    node.network.set_bridge_ports(&before.task, ports.clone()).await?;
    let access = is_linked.then(|| access_of(task, endpoints));
    let attachment = node.network.set_access(&before.task, access).await?;
    if is_new {
        set_node_mac(node, &attachment, endpoints).await?;
    }
    joined.extend(ports.iter().map(|port| (port.network, port.interface)));
    for network in wanted(task).map(|it| it.network) {
        let interface = free_interface(&attachment, joined.values().copied())?;
        if let Some(port) = bridge_port(task, (endpoints, known), network, interface)
            .filter(|_| !joined.contains_key(&network))
        {
            ports.push(port);
            joined.insert(network, interface);
        }
    }
    let attachment = node.network.set_bridge_ports(&before.task, ports).await?;
    let attachment = route_from_host(node, task, &attachment, endpoints).await?;
    let ports = if attachment.external_addresses().is_empty() { Vec::new() } else { host_ports(&task.spec) };
    let ports = publish(node, &before.task, ports).await?;
    let (ledger, id, held) = (node.ledger.clone(), task.id, attachment.clone());
    let record = move || -> Result<(), LedgerError> {
        let mut holding = ledger.holdings()?.remove(&id).unwrap_or_default();
        (holding.attachment, holding.ports) = (Some(held), ports);
        // It is durable together with the new version of the task's connections.
        ledger.hold(id, &holding);
        Ok(())
    };
    blocking(record).await?;
    Ok(attachment)
}

/// Sets a running container's published ports, and returns them. If one was taken while they were withdrawn, it gets none:
/// the conflict must not block its network changes.
async fn publish(node: &Node, task: &str, mut ports: Vec<HostPort>) -> Result<Vec<HostPort>, ConnectError> {
    let conflict = if !node.network.has_published_ports(task)
        && let Err(error @ PortError::InUse { .. }) = check_publishable(&node.network, &ports).await
    {
        error.to_string()
    } else {
        let mut published = node.network.publish(task, &ports).await;
        // A port on `::1` needs a local network, and can be taken while the container has none. The others must not suffer.
        if let Err(NetworkError::Ledger(error)) = &published
            && ports.extract_if(.., |port| port.host_ip == Some(HostIp::IPV6_LOOPBACK)).count() > 0
        {
            warn!(task, %error, "ports on ::1 withdrawn");
            published = node.network.publish(task, &ports).await;
        }
        match published {
            Ok(()) => return Ok(ports),
            Err(NetworkError::Ledger(
                error @ (NetworkLedgerError::PortTaken { .. } | NetworkLedgerError::PortTwice { .. }),
            )) => error.to_string(),
            Err(error) => return Err(error.into()),
        }
    };
    warn!(
        task,
        error = conflict,
        "container connected without its published ports; free the port and restart the container"
    );
    node.network.publish(task, &[]).await?;
    Ok(Vec::new())
}

/// The connections that a task is to have.
fn wanted(task: &Task) -> impl Iterator<Item = &TaskConnection> {
    task.connections.iter().filter(|connection| !connection.leaving)
}

/// The interfaces in the networks that a task's service names: the first ones, for as long as its container runs. Not
/// all of them are of networks that are looked through here.
fn interfaces_of_service(task: &Task, attachment: &Attachment) -> impl Iterator<Item = Interface> {
    (first_interface(attachment)..=u8::MAX).take(task.spec.task.attachments.len()).map(Interface)
}

/// The number of the first interface that is not the node's own network's.
fn first_interface(attachment: &Attachment) -> u8 {
    u8::from(!attachment.addresses.is_empty())
}

/// The lowest interface that a container does not have.
fn free_interface(
    attachment: &Attachment,
    taken: impl Iterator<Item = Interface>,
) -> Result<Interface, ConnectError> {
    let taken: BTreeSet<u8> = taken.map(|interface| interface.0).collect();
    let free = (first_interface(attachment)..=u8::MAX).find(|number| !taken.contains(number));
    free.map(Interface).ok_or(ConnectError::TooMany(taken.len() + 1))
}

/// Updates the name lookup of a container after its networks have changed. Its `resolv.conf` is rewritten only when it
/// joins its first network, leaves its last, or gains or loses external access.
async fn name(
    node: &Arc<Node>,
    task: &Task,
    attachment: &Attachment,
    endpoints: &[EndpointConfig],
) -> Result<(), ConnectError> {
    let (id, client) = (task.id, dns_client(task, attachment, endpoints));
    let previous = node.name_servers.change(&client, &node.networks);
    if previous.as_ref().is_some_and(|previous| previous.is_empty() == client.networks.is_empty()) {
        return Ok(());
    }
    let names = name_lookup(node, task, Some(attachment)).await?;
    let (files, has_own_server) = (node.files.clone(), names.has_own_server);
    if has_own_server && previous.is_none() {
        node.name_servers.close(id).await;
        node.name_servers.open(client, &node.networks).await?;
    }
    blocking(move || files.write_resolv_conf(id, &names)).await?;
    if !has_own_server {
        node.name_servers.close(id).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use worker_network::Access;

    #[test]
    fn a_new_network_takes_the_lowest_interface_that_is_free() {
        let outside = "10.0.0.2".parse().unwrap();
        let address =
            worker_core::network::InterfaceAddress { address: outside, prefix: 24, gateway: outside };
        let attachment = |addresses| Attachment {
            task: String::new(),
            netns: "/".into(),
            addresses,
            access: Access::default(),
            has_other_way_out: false,
            routed: Vec::new(),
            bridges: Vec::new(),
        };
        let free = |addresses, taken: &[u8]| {
            let taken = taken.iter().copied().map(Interface);
            free_interface(&attachment(addresses), taken).map(|interface| interface.to_string())
        };
        assert_eq!(free(vec![address.clone()], &[1, 3]).unwrap(), "eth2");
        assert_eq!(free(vec![], &[]).unwrap(), "eth0");
        let all: Vec<u8> = (1..=u8::MAX).collect();
        assert!(matches!(free(vec![address], &all), Err(ConnectError::TooMany(256))));
    }
}
