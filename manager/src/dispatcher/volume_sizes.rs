//! The volume sizes that nodes report to the leader. They change too often to be replicated.

use proto::{model::NodeId, wire::VolumeBackupStatus};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

/// Bytes by volume name.
type NodeSizes = HashMap<String, u64>;

/// The last report of each node. Clones share it.
#[derive(Clone, Default)]
pub struct VolumeSizes(Arc<Mutex<HashMap<String, NodeSizes>>>);

impl VolumeSizes {
    pub(super) fn record(&self, node: NodeId, sizes: NodeSizes) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(node.to_string(), sizes);
    }

    /// Sets the reported sizes. Other volumes keep that of their newest snapshot.
    pub fn fill(&self, volumes: &mut [VolumeBackupStatus]) {
        let nodes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for volume in volumes.iter_mut().filter(|it| !it.is_removed) {
            let measured = nodes.get(&volume.node_id).and_then(|sizes| sizes.get(&volume.name));
            volume.size_bytes = measured.copied().or(volume.size_bytes);
        }
    }
}
