//! Networks as nodes see them: which a task is in, and what each node that takes part is told.

pub mod ports;
mod tables;

pub use tables::{Drained, Table, Tables};

use crate::state::{State, derived::services::uses_network};
use proto::model::{EndpointMode, Network, NetworkId, NetworkKind, Node, NodeId, Service, ServiceSpec};
use std::{
    cmp::Ordering,
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

/// Says which network tasks of a spec can't be in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MissingNetwork {
    /// One that the spec names is not there any more.
    #[error("its network {0} was removed")]
    Removed(NetworkId),
    /// There is none that carries published ports.
    #[error(
        "no ingress network for its published ports: create one with `shoal network create --ingress NAME`"
    )]
    Ingress,
}

/// Where a node receives the packets of networks: what it was told to use, else the address at which
/// it serves as a manager, else the one it calls from.
pub fn data_path(node: &Node) -> Option<IpAddr> {
    let told = node.description.as_ref().and_then(|said| said.data_path_addr);
    told.or_else(|| serves_at(node)).or(node.status.addr)
}

/// All addresses by which a node is reached, as far as they are known.
pub fn addresses_of(node: &Node) -> impl Iterator<Item = IpAddr> {
    [data_path(node), serves_at(node), node.status.addr].into_iter().flatten()
}

/// An address of a node that lies in a network's subnets, so that containers there could not reach it.
pub fn hidden_by(network: &Network, node: &Node) -> Option<IpAddr> {
    addresses_of(node).find(|&addr| hides(network, addr))
}

/// Whether an address lies in a network's subnets, whoever has it, so that containers there could not reach it outside.
pub fn hides(network: &Network, addr: IpAddr) -> bool {
    match addr {
        // On a link of theirs containers are beside the nodes.
        _ if matches!(network.spec.kind, NetworkKind::Macvlan(_)) => false,
        IpAddr::V4(addr) => network.ipv4.subnet.contains(&addr),
        IpAddr::V6(addr) => network.ipv6.is_some_and(|pool| pool.subnet.contains(&addr)),
    }
}

fn serves_at(node: &Node) -> Option<IpAddr> {
    node.manager.as_ref()?.addr.parse().ok().map(|addr: SocketAddr| addr.ip())
}

/// The network that carries the traffic of published ports.
pub fn ingress(state: &State) -> Option<&Arc<Network>> {
    state.network_for_ports()
}

/// The nodes that hold something else of a network than before, or for the containers that people run there.
pub(crate) fn others_holding<'a>(before: &'a Network, now: &'a Network) -> impl Iterator<Item = NodeId> + 'a {
    let containers = others(&before.containers, &now.containers);
    let attached =
        containers.flat_map(move |id| [before.containers.get(id), now.containers.get(id)]).flatten();
    others(&before.nodes, &now.nodes).copied().chain(attached.map(|attached| attached.node))
}

/// The keys that lead to something else in two maps.
fn others<'a, K: Ord, V: PartialEq>(
    before: &'a BTreeMap<K, V>,
    now: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    let (mut before, mut now) = (before.iter().peekable(), now.iter().peekable());
    std::iter::from_fn(move || {
        loop {
            let order = match (before.peek(), now.peek()) {
                (Some((one, _)), Some((other, _))) => one.cmp(other),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => return None,
            };
            let (was, is) = (before.next_if(|_| order.is_le()), now.next_if(|_| order.is_ge()));
            if was.map(|(_, value)| value) != is.map(|(_, value)| value) {
                return was.or(is).map(|(key, _)| key);
            }
        }
    })
}

/// Returns the networks in which tasks of a spec have an address: those it names, in its order, and the ingress
/// network if it has ingress ports or routes.
pub fn networks_of<'a>(state: &'a State, spec: &ServiceSpec) -> Result<Vec<&'a Network>, MissingNetwork> {
    let named = spec.task.attachments.iter().map(|it| it.network);
    let named = named.map(|id| state.network(id).ok_or(MissingNetwork::Removed(id)));
    let mut networks = named.map(|found| found.map(|it| &**it)).collect::<Result<Vec<_>, _>>()?;
    if spec.uses_ingress_network() {
        networks.push(ingress(state).ok_or(MissingNetwork::Ingress)?);
    }
    Ok(networks)
}

/// Those networks of a spec that are there.
pub(crate) fn present_networks_of<'a>(
    state: &'a State,
    spec: &ServiceSpec,
) -> impl Iterator<Item = &'a Network> {
    let named: Vec<NetworkId> = spec.task.attachments.iter().map(|it| it.network).collect();
    let named = named.into_iter().filter_map(|id| state.network(id));
    named.chain(spec.uses_ingress_network().then(|| ingress(state)).flatten()).map(|it| &**it)
}

/// Whether clients of a service can be held while it has no task, and nodes see all who connect. What is on a link of theirs
/// passes them by.
pub fn sees_clients(state: &State, spec: &ServiceSpec) -> bool {
    let joined = || present_networks_of(state, spec);
    spec.endpoint_mode == EndpointMode::Vip
        && joined().any(holds_in)
        && joined().all(|network| network.spec.kind.has_vips())
}

/// Whether connections to a service can be held in a network until one of its tasks takes them. Where each node has the network for
/// itself the task may start on another one.
pub fn holds_in(network: &Network) -> bool {
    network.spec.kind.has_vips() && !network.spec.kind.is_local()
}

/// The first network of a service's tasks of a spec in which it is to have a virtual address and has none yet. Tasks of
/// another spec than its present one may be in fewer.
pub fn lacks_vip<'a>(state: &'a State, service: &Service, spec: &ServiceSpec) -> Option<&'a Network> {
    let is_lacking =
        |network: &&Network| uses_network(network, spec) && !service.vips.contains_key(&network.id);
    wants_vips(state, service).find(is_lacking)
}

/// Returns the networks in which a service needs a VIP. A fixed address takes the place of the VIP.
pub fn wants_vips<'a>(state: &'a State, service: &Service) -> impl Iterator<Item = &'a Network> {
    let is_vip = service.spec.endpoint_mode == EndpointMode::Vip && !service.removing;
    let attached: Vec<NetworkId> = match is_vip {
        true => service
            .spec
            .task
            .attachments
            .iter()
            .filter(|it| it.ipv4_address.is_none())
            .map(|it| it.network)
            .collect(),
        false => Vec::new(),
    };
    attached
        .into_iter()
        .filter_map(|id| state.network(id))
        .map(|it| &**it)
        .filter(|it| !it.spec.ingress && it.spec.kind.has_vips())
}
