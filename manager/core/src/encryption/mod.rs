//! Encryption of the data path: the nodes' WireGuard keys, and the stages of turning it on in a running cluster.
//!
//! ```text
//! off --> Connecting --> LoweringMtu --> On        a new cluster starts at On
//!  ^----------'---------------'----------'         turning it off is immediate
//! ```
//!
//! The stage, the MTU and the registered keys are replicated. The nodes' reports are in the leader's memory only: nodes repeat them
//! in every session, so a new leader continues where the last one stopped.

mod keys;
mod peers;
mod settings;
mod stages;
#[cfg(test)]
mod tests;

pub use peers::{DataPaths, SentDataPath};
pub(crate) use settings::next_key_epoch;
pub use settings::{DataPathError, apply_settings, at_init, check_join, needs_choice};
pub use stages::{Progress, progress};

use crate::{
    Decision,
    state::{Change, Expect, ObjectId, State},
};
use proto::model::{EncryptionStage, Node, NodeId, Timestamp, TunnelReport};
use std::{collections::BTreeMap, sync::Arc};

/// The last report of each node that has a session.
pub type Reports = BTreeMap<NodeId, Arc<TunnelReport>>;

/// Decides the next step: registers reported keys, or else updates the MTU or the stage. Deletes all keys once encryption is off.
pub fn decide(state: &State, reports: &Reports, now: Timestamp) -> Decision {
    let mut decision = Decision::default();
    let Some(cluster) = state.cluster() else { return decision };
    let expect = Some(Expect { object: ObjectId::Cluster, version: cluster.version });
    let Some(encryption) = cluster.encryption else {
        for node in state.nodes_with_tunnel() {
            decision.propose(expect, [Change::SetNodeTunnel { node: node.id, tunnel: None }]);
        }
        return decision;
    };
    for (node, tunnel) in keys::to_register(state, reports) {
        decision.propose(expect, [Change::SetNodeTunnel { node, tunnel: Some(tunnel) }]);
    }
    if decision.is_empty()
        && let Some(next) = stages::next(state, encryption, reports, now)
    {
        decision.propose(expect, [Change::SetEncryption(Some(next))]);
    }
    decision
}

/// Returns whether a node cannot reach other nodes' containers, because traffic is encrypted and it has no registered key.
pub fn lacks_key(state: &State, node: &Node) -> bool {
    let stage = state.cluster().and_then(|cluster| cluster.encryption).map(|it| it.stage);
    stage == Some(EncryptionStage::On) && node.tunnel.is_none()
}
