//! New connections to services, as the nodes count them that balance these.
//!
//! Each connection is counted once, by the node at which its client is or comes in. So a service's number is the sum over all nodes
//! that take part in a network where it has an address, or a port that every node publishes.

use super::readings::SILENCE;
use crate::{networks, state::State};
use proto::model::{Network, Node, NodeId, NodeState, Service, ServiceId, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What nodes told last of the connections that they balance.
pub type Connections = BTreeMap<(ServiceId, NodeId), NewConnections>;

/// How many connections to a service begin at one node.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct NewConnections {
    /// In a second, on average over the last ones.
    pub per_second: f64,
    /// When the leader heard of it.
    pub at: Timestamp,
}

/// Whether a node counts the connections to a service.
pub fn counts_connections(state: &State, service: &Service, node: NodeId) -> bool {
    let is_wanted = service.spec.autoscale.as_ref().is_some_and(|by| by.connections.is_some());
    is_wanted
        && !service.removing
        && balanced_in(state, service).any(|network| network.nodes.contains_key(&node))
}

/// What each node tells that counts for a service; `None` for those that say nothing. Nobody waits for one that is down.
pub(super) fn of(
    state: &State,
    service: &Service,
    connections: &Connections,
    now: Timestamp,
) -> Vec<Option<f64>> {
    let told = |id: NodeId| {
        let told = connections.get(&(service.id, id)).filter(|told| now.since(told.at) < SILENCE);
        told.map(|told| told.per_second)
    };
    balancers(state, service).map(|node| told(node.id)).collect()
}

/// The nodes that balance connections to a service, but for those that are down.
fn balancers<'a>(state: &'a State, service: &'a Service) -> impl Iterator<Item = &'a Arc<Node>> {
    let nodes: BTreeSet<NodeId> =
        balanced_in(state, service).flat_map(|network| network.nodes.keys().copied()).collect();
    let nodes = nodes.into_iter().filter_map(move |id| state.node(id));
    nodes.filter(|node| node.status.state != NodeState::Down)
}

/// The networks in which nodes balance what is for the service.
fn balanced_in<'a>(state: &'a State, service: &'a Service) -> impl Iterator<Item = &'a Arc<Network>> {
    let ingress = networks::ingress(state).filter(|_| service.spec.publishes_ingress());
    service.vips.keys().filter_map(move |&id| state.network(id)).chain(ingress)
}
