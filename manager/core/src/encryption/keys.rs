//! Registration of the nodes' WireGuard keys, and their tunnel indexes.

use super::Reports;
use crate::state::State;
use proto::model::{
    Node, NodeId, NodeState, NodeTunnel, TunnelDevice, data_path::TUNNEL_INDEX_MAX, network::IPV6_MTU_MIN,
};
use std::collections::BTreeSet;

/// The reason why a reported device is not registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rejection {
    /// This other node has the key. WireGuard identifies peers by key, so the newcomer would take over its traffic.
    Duplicate(NodeId),
    /// The link leaves only this MTU, which would become that of the whole cluster.
    LinkTooSmall(u16),
}

/// Checks a device that a node reports.
pub(super) fn check(state: &State, node: NodeId, device: &TunnelDevice) -> Result<(), Rejection> {
    match state.tunnel_owner(&device.key).filter(|owner| *owner != node) {
        Some(owner) => Err(Rejection::Duplicate(owner)),
        None if device.mtu < IPV6_MTU_MIN => Err(Rejection::LinkTooSmall(device.mtu)),
        None => Ok(()),
    }
}

/// Returns the reported devices that are acceptable and differ from the registered ones. A node keeps its index.
pub(super) fn to_register(state: &State, reports: &Reports) -> Vec<(NodeId, NodeTunnel)> {
    let mut tunnels = Vec::new();
    let mut new_keys = BTreeSet::new();
    let mut taken: Option<BTreeSet<u32>> = None;
    for (&id, report) in reports {
        let (Some(node), Some(device)) = (state.node(id), report.device) else { continue };
        let is_registered = node.tunnel.is_some_and(|tunnel| tunnel.device == device);
        if is_registered || check(state, id, &device).is_err() || !new_keys.insert(device.key) {
            continue;
        }
        let index = match node.tunnel {
            Some(tunnel) => tunnel.index,
            None => lease(id, taken.get_or_insert_with(|| indexes(state))),
        };
        tunnels.push((id, NodeTunnel { index, device }));
    }
    tunnels
}

/// Returns whether a node's key predates the last rotation.
pub(super) fn is_stale(node: &Node, key_epoch: u64) -> bool {
    node.tunnel.is_some_and(|tunnel| tunnel.device.key_epoch < key_epoch)
}

/// Returns whether a node is up and has to replace its key. Such nodes take turns in the order of their IDs, because a device has
/// one key, and its packets are lost until its peers have the new one.
pub(super) fn awaits_rotation(node: &Node, key_epoch: u64) -> bool {
    node.status.state == NodeState::Ready && is_stale(node, key_epoch)
}

fn indexes(state: &State) -> BTreeSet<u32> {
    state.nodes_with_tunnel().filter_map(|node| node.tunnel).map(|tunnel| tunnel.index).collect()
}

/// Takes the first free index at or after one that follows from the node's random ID. Unlike the lowest free index, this is almost
/// never that of a node that was just removed, for which its peers may still have routes.
fn lease(node: NodeId, taken: &mut BTreeSet<u32>) -> u32 {
    let mut index = (node.bits() % u128::from(TUNNEL_INDEX_MAX)) as u32 + 1;
    while !taken.insert(index) {
        index = index % TUNNEL_INDEX_MAX + 1;
    }
    index
}
