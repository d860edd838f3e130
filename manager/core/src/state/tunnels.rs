//! Data path encryption in the state: its stage, and the nodes' WireGuard keys and tunnel indexes.

use super::{Event, ObjectId, Refusal, Set, State, apply::put};
use proto::model::{Encryption, Id, Node, NodeId, NodeTunnel, TunnelKey};
use std::sync::Arc;

/// The nodes that have a tunnel, by key and by index.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct TunnelIndex {
    keys: Set<(TunnelKey, NodeId)>,
    indexes: Set<(u32, NodeId)>,
}

impl State {
    /// Returns the node that has registered a key.
    pub fn tunnel_owner(&self, key: &TunnelKey) -> Option<NodeId> {
        owner(&self.tunnels.keys, *key)
    }

    /// Returns the nodes that have a tunnel, by its index.
    pub fn nodes_with_tunnel(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.tunnels.indexes.iter().filter_map(|&(_, id)| self.node(id))
    }

    pub(super) fn set_encryption(&mut self, encryption: Option<Encryption>) -> Option<Event> {
        let cluster = self.cluster.as_mut().filter(|cluster| cluster.encryption != encryption)?;
        let cluster = Arc::make_mut(cluster);
        (cluster.encryption, cluster.version) = (encryption, self.version);
        Some(put(ObjectId::Cluster))
    }

    pub(super) fn set_node_tunnel(
        &mut self,
        id: NodeId,
        tunnel: Option<NodeTunnel>,
    ) -> Result<Option<Event>, Refusal> {
        let Some(node) = self.node(id).filter(|node| node.tunnel != tunnel) else { return Ok(None) };
        if let Some(tunnel) = tunnel {
            let owners = [self.tunnel_owner(&tunnel.device.key), owner(&self.tunnels.indexes, tunnel.index)];
            if let Some(other) = owners.into_iter().flatten().find(|&other| other != id) {
                return Err(Refusal::InUse(ObjectId::Node(other)));
            }
        }
        let node = Node { version: self.version, tunnel, ..Node::clone(node) };
        self.index_tunnel(id, tunnel);
        self.nodes.insert_mut(id, Arc::new(node));
        self.touch_node(id);
        Ok(Some(put(ObjectId::Node(id))))
    }

    /// Updates the index for a node's new tunnel. Call it before the node is replaced or deleted.
    pub(super) fn index_tunnel(&mut self, id: NodeId, tunnel: Option<NodeTunnel>) {
        let before = self.node(id).and_then(|node| node.tunnel);
        if before == tunnel {
            return;
        }
        if let Some(before) = before {
            self.tunnels.keys.remove_mut(&(before.device.key, id));
            self.tunnels.indexes.remove_mut(&(before.index, id));
        }
        if let Some(tunnel) = tunnel {
            self.tunnels.keys.insert_mut((tunnel.device.key, id));
            self.tunnels.indexes.insert_mut((tunnel.index, id));
        }
    }
}

fn owner<K: Ord + Copy>(owners: &Set<(K, NodeId)>, key: K) -> Option<NodeId> {
    let mut from = owners.range((key, Id::from_bits(0))..);
    from.next().filter(|(found, _)| *found == key).map(|&(_, node)| node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        state::{Change, Transaction},
        testing::{TestHarness, node},
    };
    use proto::model::TunnelDevice;

    fn register(state: &mut State, node: NodeId, index: u32, key: u8) -> Result<(), Refusal> {
        let device = TunnelDevice { key: TunnelKey([key; 32]), userspace: false, mtu: 1390, key_epoch: 0 };
        let tunnel = Some(NodeTunnel { index, device });
        state.apply(&Transaction::of(vec![Change::SetNodeTunnel { node, tunnel }])).map(drop)
    }

    #[test]
    fn two_nodes_share_neither_a_key_nor_an_index() {
        let mut harness = TestHarness::new();
        let [first, second] = [1, 2].map(|number| harness.add(node(number)));
        let state = &mut harness.state;
        register(state, first, 2, 7).unwrap();
        let taken = Err(Refusal::InUse(ObjectId::Node(first)));
        assert_eq!(register(state, second, 2, 8), taken);
        assert_eq!(register(state, second, 3, 7), taken);
        register(state, second, 3, 8).unwrap();
        assert_eq!(state.nodes_with_tunnel().map(|node| node.id).collect::<Vec<_>>(), [first, second]);
        assert_eq!(&State::from_image(state.to_image()).unwrap(), &*state);
    }

    #[test]
    fn a_rotation_releases_the_old_key_and_a_removal_releases_everything() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        register(&mut harness.state, id, 1, 7).unwrap();
        register(&mut harness.state, id, 1, 8).unwrap();
        let owners = [7, 8].map(|key| harness.state.tunnel_owner(&TunnelKey([key; 32])));
        assert_eq!(owners, [None, Some(id)]);
        harness.change(Change::DeleteNode(id));
        assert_eq!(harness.state.tunnels, TunnelIndex::default());
    }
}
