//! The nodes' data path configuration, computed once for each state, and the deltas that sessions send.

use super::keys;
use crate::{
    networks::data_path,
    state::{Map, State},
};
use proto::{
    model::{DataPathSpec, Encryption, NodeId, TunnelPeer},
    wire,
};
use std::sync::Arc;

/// The data path configuration of all nodes in one state. Clones share the peers, and a delta costs only what differs.
#[derive(Debug, Clone, Default)]
pub struct DataPaths {
    /// The version of the state.
    version: u64,
    spec: DataPathSpec,
    encryption: Option<Encryption>,
    peers: Map<NodeId, Arc<Peer>>,
    /// The peers that await their turn in a key rotation; the first one has it.
    rotation: Map<NodeId, ()>,
}

#[derive(Debug, PartialEq, Eq)]
struct Peer {
    node: NodeId,
    tunnel: TunnelPeer,
    key_epoch: u64,
}

/// The configuration that one session has sent to its node.
#[derive(Debug, Default)]
pub struct SentDataPath(Option<DataPaths>);

impl DataPaths {
    /// Returns the configuration of a later state, at the cost of the nodes that changed. An earlier state changes nothing.
    pub fn next(&self, state: &State) -> Self {
        let Some(cluster) = state.cluster().filter(|_| state.version() > self.version) else {
            return self.clone();
        };
        let (version, spec, encryption) = (state.version(), cluster.spec.data_path, cluster.encryption);
        if encryption.is_none() {
            return Self { version, spec, ..Self::default() };
        }
        let mut next = Self { version, spec, encryption, ..self.clone() };
        if self.encryption.is_none() || self.spec.key_epoch != spec.key_epoch {
            state.nodes_with_tunnel().for_each(|node| next.refresh(state, node.id));
        }
        state.nodes_changed_since(self.version).for_each(|node| next.refresh(state, node));
        next
    }

    /// Returns whether encryption is on or being turned on.
    pub fn is_encrypted(&self) -> bool {
        self.encryption.is_some()
    }

    /// Returns whether the peers or the turn in a key rotation differ from those of an earlier configuration.
    pub fn peers_differ_from(&self, before: &Self) -> bool {
        self.turn() != before.turn() || self.peers.since(&before.peers).next().is_some()
    }

    fn refresh(&mut self, state: &State, id: NodeId) {
        let node = state.node(id);
        let peer = node.and_then(|node| {
            let (registered, addr) = (node.tunnel?, data_path(node)?);
            let tunnel = TunnelPeer { index: registered.index, key: registered.device.key, addr };
            Some(Peer { node: id, tunnel, key_epoch: registered.device.key_epoch })
        });
        match peer {
            Some(peer) if self.peers.get(&id).is_some_and(|known| **known == peer) => {}
            Some(peer) => self.peers.insert_mut(id, Arc::new(peer)),
            None => _ = self.peers.remove_mut(&id),
        }
        match node.is_some_and(|node| keys::awaits_rotation(node, self.spec.key_epoch)) {
            true => self.rotation.insert_mut(id, ()),
            false => _ = self.rotation.remove_mut(&id),
        }
    }

    fn turn(&self) -> Option<NodeId> {
        self.rotation.keys().next().copied()
    }

    /// Returns a node's configuration without the peers. It gets the epoch of its own key until it has the turn.
    fn settings(&self, node: NodeId) -> wire::DataPathUpdate {
        let encryption = self.encryption.map(|encryption| {
            let waiting = self.peers.get(&node).filter(|_| self.turn() != Some(node));
            wire::DataPathEncryption {
                stage: wire::EncryptionStage::from(encryption.stage).into(),
                port: encryption.port.into(),
                mtu: encryption.mtu.map_or(0, u32::from),
                key_epoch: waiting.map_or(self.spec.key_epoch, |peer| peer.key_epoch),
                ..Default::default()
            }
        });
        wire::DataPathUpdate {
            port: self.spec.port.into(),
            encryption,
            path_mtu: self.spec.mtu.map_or(0, u32::from),
        }
    }
}

impl SentDataPath {
    /// Returns the message that brings the node up to date, and records it as sent. The first call always returns one, because the
    /// node may have missed that encryption was turned off.
    pub fn update(&mut self, paths: &DataPaths, node: NodeId) -> Option<wire::DataPathUpdate> {
        let before = self.0.replace(paths.clone());
        let mut update = paths.settings(node);
        let mut is_changed = before.as_ref().is_none_or(|before| before.settings(node) != update);
        if let Some(encryption) = &mut update.encryption {
            let before = before.unwrap_or_default();
            encryption.full = before.encryption.is_none();
            for (was, is) in paths.peers.since(&before.peers) {
                is_changed = true;
                match is {
                    Some(peer) => encryption.put_peers.push(peer.to_wire()),
                    None => encryption.remove_peers.extend(was.map(|peer| peer.node.to_string())),
                }
            }
        }
        is_changed.then_some(update)
    }
}

impl Peer {
    fn to_wire(&self) -> wire::TunnelPeer {
        wire::TunnelPeer {
            node_id: self.node.to_string(),
            index: self.tunnel.index,
            public: self.tunnel.key.0.to_vec(),
            addr: self.tunnel.addr.to_string(),
        }
    }
}
