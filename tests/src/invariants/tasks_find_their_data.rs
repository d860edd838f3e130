//! No container starts on an empty volume while another node has its data.
//!
//! This models the nodes' disks, and does not read the managers' records. Volumes that opt out are exempt, as are those of global
//! services.

use super::{Broken, Kept, named};
use manager_core::state::derived::volume_binding::kept_volumes;
use proto::model::{NodeId, ServiceMode, Task};
use std::collections::{BTreeMap, BTreeSet};

/// The nodes on which containers have written to each volume.
#[derive(Debug, Default)]
pub(super) struct Disks(BTreeMap<String, BTreeSet<NodeId>>);

impl Disks {
    /// Adds a copy that was restored or moved to a node.
    pub fn add(&mut self, volume: &str, node: NodeId) {
        self.0.entry(volume.to_owned()).or_default().insert(node);
    }

    /// Checks a container that starts, and adds its volumes to its node.
    pub fn start(&mut self, task: &Task, node: NodeId) -> Kept {
        let has_one_copy = matches!(task.spec.mode, ServiceMode::Replicated { .. });
        for volume in kept_volumes(&task.spec.task) {
            let nodes = self.0.entry(volume.to_owned()).or_default();
            if has_one_copy && !nodes.is_empty() && !nodes.contains(&node) {
                let what = format!(
                    "{}, starts on an empty volume {volume}, whose data is on {nodes:?}",
                    named(task)
                );
                return Err(Broken::new("tasks_find_their_data", what));
            }
            nodes.insert(node);
        }
        Ok(())
    }
}
