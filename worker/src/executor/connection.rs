//! Connects a task's container to the node-local network and to its user-defined networks.

use super::{
    endpoint_settings::{bridge_port, join_sandbox, route_from_host, set_node_mac, stored_endpoints},
    name_lookup::name_lookup,
    node::Node,
};
use crate::{
    executor::task_files::{NameLookup, TaskFilesError},
    ledger::LedgerError,
    network::{dns_servers::Client, host_dns::RESOLV_CONF, networks::NetworkFault},
};
use futures::future::try_join_all;
use proto::{
    error_chain::Chain,
    model::{
        NetworkAddress, NetworkId, NetworkInfo, NetworkKind, NetworkTable, Task, TaskNetwork,
        network::NETWORKS_MAX,
    },
};
use std::{collections::BTreeMap, net::IpAddr, sync::Arc};
use tracing::warn;
use worker_core::{dns::Requester, known::Known, network::EndpointConfig, tables::Tables};
use worker_dns::ResolverError;
use worker_network::{
    Access, Attachment, Container, Interface, Mac, MacvlanError, NetworkError, OverlayError,
};
use worker_runtime::Running;

/// How a container is connected.
pub(super) struct Connection {
    /// Its namespace, if it has its own.
    pub attachment: Option<Attachment>,
    /// The addresses at which its own name leads to it.
    pub addresses: Vec<IpAddr>,
    /// How it resolves names.
    pub names: NameLookup,
}

/// Says why a container can't be connected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error("cannot connect the container to the node's network")]
    Node(#[from] NetworkError),
    #[error("cannot connect the container to an overlay or bridge network")]
    Overlay(#[from] OverlayError),
    #[error("cannot connect the container to a macvlan network")]
    Macvlan(#[from] MacvlanError),
    #[error("cannot start the container's DNS server")]
    NameServer(#[from] ResolverError),
    #[error("cannot read the node's DNS configuration: make {RESOLV_CONF} a readable file")]
    ResolvConf(#[source] std::io::Error),
    #[error(transparent)]
    Files(#[from] TaskFilesError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error("the task has no address in network {0}; recreate it with `shoal service update --force`")]
    NoAddress(NetworkId),
    #[error("{0} networks exceed the limit of {NETWORKS_MAX} per container: attach the service to fewer")]
    TooMany(usize),
    #[error(
        "`host-gateway` requires a network with external access: remove it from --host, or attach the \
         service to a network that is neither internal nor macvlan"
    )]
    NoWayToHost,
}

/// How a container reaches what is outside of its networks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WayOut {
    /// By the node's own network, which it is in besides.
    Node,
    /// By the host, as the gateway of a Linux bridge.
    Bridge,
    /// By the gateway of this network, which is on a link of the node.
    Link(NetworkId),
    /// Not at all.
    None,
}

impl WayOut {
    /// Decides for a container with these stored endpoints, whose user-defined networks are `networks`. One that `is_linked`
    /// to the node-local network keeps that link while a network needs it, so that its connections continue.
    pub(super) fn choose(
        (endpoints, known): (&[EndpointConfig], &Known),
        networks: &[&NetworkInfo],
        is_linked: bool,
    ) -> Self {
        let has_bridge =
            |network: &&NetworkInfo| known.local.get(network.id).is_some_and(|it| it.bridge_name.is_some());
        let (bridged, others): (Vec<_>, Vec<_>) = networks.iter().copied().partition(has_bridge);
        let is_routed =
            others.iter().any(|network| known.local.get(network.id).is_some_and(|it| it.is_routed));
        match Self::with_endpoints(endpoints, &others) {
            Self::Node if is_linked || is_routed || endpoints.iter().any(EndpointConfig::is_bridge) => {
                Self::Node
            }
            _ if bridged.iter().any(|network| !network.internal) => Self::Bridge,
            other => other,
        }
    }

    /// Decides without regard to Linux bridges.
    fn with_endpoints(endpoints: &[EndpointConfig], networks: &[&NetworkInfo]) -> Self {
        if endpoints.iter().any(|it| it.is_bridge() || (it.is_detached() && !it.internal)) {
            Self::Node
        } else if networks.is_empty() && !endpoints.is_empty() {
            Self::None
        } else {
            Self::of(networks.iter().copied())
        }
    }

    /// Decides for a container in these networks: by the node, unless all of them are internal or on a link.
    fn of<'a>(networks: impl Iterator<Item = &'a NetworkInfo>) -> Self {
        let mut link = None;
        let mut is_alone = true;
        for network in networks {
            is_alone = false;
            match network.kind {
                NetworkKind::Macvlan(_) => link = link.or(Some(network.id)),
                NetworkKind::Overlay | NetworkKind::Bridge if network.internal => {}
                NetworkKind::Overlay | NetworkKind::Bridge => return Self::Node,
            }
        }
        match link {
            _ if is_alone => Self::Node,
            Some(link) => Self::Link(link),
            None => Self::None,
        }
    }
}

/// Waits until a task's networks can be used, in their order. Nothing is done in them yet, so that it
/// may be dropped.
pub(super) async fn await_networks(node: &Node, task: &Task) -> Result<Vec<Arc<NetworkTable>>, NetworkFault> {
    try_join_all(joined_by(task).into_iter().map(|network| node.networks.ready(network))).await
}

/// Connects a task's container to its networks. It is not to be dropped before it is done: what is under
/// way on a thread would go on, and perhaps be done only after [`Node::give_back`] took the rest back.
pub(super) async fn connect(
    node: &Arc<Node>,
    task: &Task,
    networks: &[Arc<NetworkTable>],
) -> Result<Connection, ConnectError> {
    let attachment = match task.spec.task.network {
        TaskNetwork::Node => return connect_all(node, task, networks).await,
        TaskNetwork::None => Some(node.network.none(&task.id.to_string()).await?),
        TaskNetwork::Host => None,
    };
    let names = start_name_lookup(node, task, attachment.as_ref(), &[]).await?;
    Ok(Connection { attachment, addresses: Vec::new(), names })
}

async fn connect_all(
    node: &Arc<Node>,
    task: &Task,
    networks: &[Arc<NetworkTable>],
) -> Result<Connection, ConnectError> {
    let (named, endpoints) = (networks_of(task), stored_endpoints(node, task).await?);
    let infos: Vec<&NetworkInfo> =
        networks.iter().map(|it| &it.info).filter(|it| named.contains(&it.id)).collect();
    let known = node.networks.snapshot();
    let way_out = WayOut::choose((&endpoints, &known), &infos, false);
    let interfaces = interfaces(way_out == WayOut::Node, networks.len())?;
    let (id, access) = (task.id.to_string(), access_of(task, &endpoints));
    let attachment = match way_out {
        WayOut::Node => node.network.attach_with(&id, access).await?,
        WayOut::Bridge => node.network.none(&id).await?,
        _ if access.host => return Err(ConnectError::NoWayToHost),
        WayOut::Link(_) => node.network.none_but(&id, true).await?,
        WayOut::None => node.network.none(&id).await?,
    };
    set_node_mac(node, &attachment, &endpoints).await?;
    let mut addresses: Vec<IpAddr> = Vec::new();
    if access.siblings {
        addresses.extend(attachment.addresses.iter().map(|held| held.address));
    }
    // A standalone container has its MAC addresses in its endpoints.
    let mut mac = mac_of(task).filter(|_| endpoints.is_empty());
    let (mut ports, mut networks) = (Vec::new(), networks.to_vec());
    if way_out == WayOut::Bridge {
        // Programs expect the default route on `eth0`.
        networks.sort_by_key(|it| {
            it.info.internal || known.local.get(it.info.id).is_none_or(|it| it.bridge_name.is_none())
        });
    }
    // The ingress network comes last: how it is linked depends on whether there is a way out.
    for (interface, network) in interfaces.zip(networks) {
        let id = network.info.id;
        let joined = match network.info.kind {
            _ if let Some(port) = bridge_port(task, (&endpoints, &known), id, interface) => {
                ports.push(port.clone());
                port.addresses
            }
            NetworkKind::Overlay | NetworkKind::Bridge => {
                join_sandbox(node, (task, &attachment), &endpoints, id, interface).await?
            }
            NetworkKind::Macvlan(_) => {
                let held = task.addresses.iter().find(|held| held.network == id);
                let number = held.ok_or(ConnectError::NoAddress(id))?.number;
                let fixed = endpoints.iter().find(|it| it.id() == Some(id)).and_then(|it| it.mac);
                // The address of a service belongs on this link, where other hosts see it.
                let mac = fixed.map(|address| Mac(address.bytes())).or(mac.take());
                let (macvlans, leads_out) = (node.network.macvlans(), way_out == WayOut::Link(id));
                macvlans.join(task.id, &network.info, number, interface, leads_out, mac).await?
            }
        };
        if named.contains(&id) {
            addresses.extend(joined.iter().map(|held| held.address));
        }
    }
    let attachment = node.network.set_bridge_ports(&id, ports).await?;
    node.network.set_eth1_alias(&attachment, true).await?;
    if let Some(mac) = mac {
        node.network.set_mac(&attachment, Interface(0), mac).await?;
    }
    let attachment = route_from_host(node, task, &attachment, &endpoints).await?;
    let names = start_name_lookup(node, task, Some(&attachment), &endpoints).await?;
    Ok(Connection { attachment: Some(attachment), addresses, names })
}

/// Returns what a container may reach through the node-local network. Only the members of `bridge` are siblings there; for
/// the others it is merely the way out.
pub(super) fn access_of(task: &Task, endpoints: &[EndpointConfig]) -> Access {
    let siblings = match endpoints.is_empty() {
        true => networks_of(task).is_empty(),
        false => endpoints.iter().any(EndpointConfig::is_bridge),
    };
    Access {
        siblings,
        host: task.spec.bypasses_node_access(),
        hides_metrics: task.spec.scope.restricts_metrics,
    }
}

/// Returns the MAC address in a task's spec.
fn mac_of(task: &Task) -> Option<Mac> {
    task.spec.task.container.confinement.mac_address.map(|address| Mac(address.bytes()))
}

/// Decides how a container resolves names, and starts its embedded DNS server if it needs one.
async fn start_name_lookup(
    node: &Node,
    task: &Task,
    attachment: Option<&Attachment>,
    endpoints: &[EndpointConfig],
) -> Result<NameLookup, ConnectError> {
    let names = name_lookup(node, task, attachment).await?;
    if let Some(attachment) = attachment.filter(|_| names.has_own_server) {
        node.name_servers.open(dns_client(task, attachment, endpoints), &node.networks).await?;
    }
    Ok(names)
}

/// Restarts the embedded DNS server of a container that outlived the previous daemon.
pub(crate) async fn reopen_name_server(
    node: &Node,
    task: &Task,
    attachment: &Attachment,
    running: Option<Running>,
) {
    let endpoints = stored_endpoints(node, task).await.unwrap_or_else(|error| {
        warn!(task = %task.id, error = %Chain(&error), "cannot read container's links; their aliases will not resolve");
        Vec::new()
    });
    let client = Client { running, ..dns_client(task, attachment, &endpoints) };
    node.name_servers.reopen(client, &node.networks).await;
}

/// Describes a container for its embedded DNS server.
pub(super) fn dns_client(task: &Task, attachment: &Attachment, endpoints: &[EndpointConfig]) -> Client {
    Client {
        task: task.id,
        netns: attachment.netns.clone(),
        networks: networks_of(task),
        links: endpoints.iter().flat_map(|endpoint| endpoint.links.clone()).collect(),
        requester: Some(Requester::new(task.id, &task.spec.task.container)),
        has_way_out: attachment.has_way_out(),
        dns: task.spec.task.container.dns.clone(),
        running: None,
    }
}

/// The interfaces in as many networks; `eth0` is the node's own network's, if the container is in that.
fn interfaces(
    is_in_nodes_own: bool,
    networks: usize,
) -> Result<impl Iterator<Item = Interface>, ConnectError> {
    if networks > NETWORKS_MAX {
        return Err(ConnectError::TooMany(networks));
    }
    Ok((u8::from(is_in_nodes_own)..=u8::MAX).map(Interface))
}

/// The networks whose names a task's container knows: those that its service names, and those it was
/// connected to alone.
pub(crate) fn networks_of(task: &Task) -> Vec<NetworkId> {
    let named = task.spec.task.attachments.iter().map(|attachment| attachment.network);
    let connected = task.connections.iter().filter(|connection| !connection.leaving);
    named.chain(connected.map(|connection| connection.network)).collect()
}

/// All networks that a task's container has an interface in: those its service names, in their order, and the ingress
/// network if it publishes a port there. The managers gave it an address in each.
fn joined_by(task: &Task) -> Vec<NetworkId> {
    let mut networks = networks_of(task);
    let others = task.addresses.iter().map(|held| held.network).filter(|it| !networks.contains(it));
    let others: Vec<NetworkId> = others.collect();
    networks.extend(others);
    networks
}

/// What a task's container is in the networks with a sandbox that it was connected to, by what it holds: addresses are
/// given in the order in which networks are joined. `tables` has what is known of the networks.
pub(crate) fn containers_of(
    task: &Task,
    attachment: &Attachment,
    tables: Option<&Tables>,
) -> BTreeMap<NetworkId, Container> {
    let table = |network| tables.and_then(|tables| tables.get(network));
    let is_on_link =
        |network| table(network).is_some_and(|table| matches!(table.info.kind, NetworkKind::Macvlan(_)));
    let first = u8::from(!attachment.addresses.is_empty());
    let container = |(interface, held): (u8, &NetworkAddress)| {
        (held.network, Container { number: held.number, interface: Interface(interface), ipv6: None })
    };
    let held = (first..=u8::MAX).zip(&task.addresses);
    let is_bridged = |network| attachment.bridges.iter().any(|port| port.network == network);
    held.filter(|(_, held)| !is_on_link(held.network) && !is_bridged(held.network)).map(container).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{Ipv4Pool, Macvlan, MacvlanMode};

    #[test]
    fn every_network_has_an_interface_after_that_of_the_nodes_own() {
        let names = |is_in_nodes_own, networks| -> Result<Vec<String>, ConnectError> {
            let interfaces = interfaces(is_in_nodes_own, networks)?;
            Ok(interfaces.take(networks).map(|interface| interface.to_string()).collect())
        };
        assert_eq!(names(true, 2).unwrap(), ["eth1", "eth2"]);
        assert_eq!(names(false, 2).unwrap(), ["eth0", "eth1"]);
        assert_eq!(names(true, NETWORKS_MAX).unwrap().len(), NETWORKS_MAX);
        let refused = names(false, NETWORKS_MAX + 1).unwrap_err();
        assert!(refused.to_string().contains("256"), "{refused}");
    }
    fn network(number: u128, internal: bool, macvlan: bool) -> NetworkInfo {
        let subnet = "10.5.0.0/24".parse().unwrap();
        let (parent, mode) = ("eth1".parse().unwrap(), MacvlanMode::Bridge);
        NetworkInfo {
            id: NetworkId::from_bits(number),
            name: "front".parse().unwrap(),
            vni: 4096,
            ipv4: Ipv4Pool { subnet, gateway: "10.5.0.1".parse().unwrap(), range: subnet },
            ipv6: None,
            mtu: None,
            internal,
            ingress: false,
            kind: if macvlan { NetworkKind::Macvlan(Macvlan { parent, mode }) } else { NetworkKind::Overlay },
        }
    }

    #[test]
    fn a_container_leaves_by_its_node_unless_all_its_networks_are_internal_or_on_a_link() {
        let (open, internal, link) =
            (network(1, false, false), network(2, true, false), network(3, false, true));
        let of = |networks: &[&NetworkInfo]| WayOut::of(networks.iter().copied());
        assert_eq!(of(&[]), WayOut::Node);
        assert_eq!(of(&[&internal]), WayOut::None);
        assert_eq!(of(&[&internal, &open]), WayOut::Node);
        assert_eq!(of(&[&link, &internal]), WayOut::Link(link.id));
        assert_eq!(of(&[&link, &open]), WayOut::Node);
        assert_eq!(WayOut::with_endpoints(&[EndpointConfig::bridge()], &[&internal]), WayOut::Node);
        assert_eq!(WayOut::with_endpoints(&[EndpointConfig::detached(false)], &[]), WayOut::Node);
        assert_eq!(WayOut::with_endpoints(&[EndpointConfig::detached(true)], &[]), WayOut::None);
    }
}
