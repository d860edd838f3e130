//! The IDs under which this machine has left a cluster. The leader hands their volumes to its new ID.

use super::{NamedVolumes, Volumes};
use proto::model::NodeId;
use std::{fs, io};

/// One ID per line, the newest last.
const FILE: &str = ".former-nodes";
const IDS_MAX: usize = 16;

impl Volumes {
    /// Returns the IDs. Blocking.
    pub(crate) fn former_node_ids(&self) -> Vec<String> {
        fs::read_to_string(self.named.join(FILE)).unwrap_or_default().lines().map(str::to_owned).collect()
    }
}

impl NamedVolumes {
    /// Records that the node leaves its cluster, if it has ever had a volume.
    pub fn record_departure(&self, node: NodeId) -> io::Result<()> {
        if !self.0.named.is_dir() {
            return Ok(());
        }
        let mut ids = self.0.former_node_ids();
        ids.push(node.to_string());
        ids.dedup();
        proto::whole_file::write(
            &self.0.named.join(FILE),
            ids[ids.len().saturating_sub(IDS_MAX)..].join("\n").as_bytes(),
        )
    }
}
