//! Application of the leader's deltas to a node's data path configuration.

use super::{index, key, optional_u16, required_u16, stage};
use crate::{
    convert::error::{WireError, present, well_formed},
    model::{DataPath, NodeId, TunnelConfig, TunnelPeer},
    wire,
};
use std::collections::BTreeMap;

impl DataPath {
    /// Applies an update from the leader. After an error the configuration is unchanged.
    pub fn apply(&mut self, update: wire::DataPathUpdate) -> Result<(), WireError> {
        let port = required_u16("port", update.port)?;
        let encryption =
            update.encryption.map(|delta| applied(self.encryption.as_ref(), delta)).transpose()?;
        *self = DataPath { port, encryption, path_mtu: optional_u16("path_mtu", update.path_mtu)? };
        Ok(())
    }
}

fn applied(
    before: Option<&TunnelConfig>,
    delta: wire::DataPathEncryption,
) -> Result<TunnelConfig, WireError> {
    let mut peers = if delta.full { BTreeMap::new() } else { present("full", before)?.peers.clone() };
    for id in &delta.remove_peers {
        peers.remove(&well_formed("remove_peers", id.parse::<NodeId>())?);
    }
    for peer in &delta.put_peers {
        let addr = well_formed("addr", peer.addr.parse())?;
        let id = well_formed("node_id", peer.node_id.parse::<NodeId>())?;
        peers.insert(id, TunnelPeer { index: index(peer.index)?, key: key(&peer.public)?, addr });
    }
    Ok(TunnelConfig {
        stage: present("stage", stage(delta.stage)?)?,
        port: required_u16("port", delta.port)?,
        mtu: optional_u16("mtu", delta.mtu)?,
        key_epoch: delta.key_epoch,
        peers,
    })
}
