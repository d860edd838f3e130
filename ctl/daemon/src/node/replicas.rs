//! Releases what a node holds for replicated volumes: its replicator, and the images that it keeps as a standby.

use super::Node;
use crate::distribution::blocking;
use proto::{error_chain::full_chain, model::NodeId};
use std::collections::BTreeSet;
use tonic::Status;
use tracing::warn;

/// Returns the owner of a standby's hold on a service's image. Several nodes may share an image store.
pub(crate) fn standby_hold(node: NodeId, service_id: &str) -> String {
    format!("standby-{node}-{service_id}")
}

impl Node {
    /// Returns whether this node stores a copy of a replicated volume.
    pub(crate) fn has_replicas(&self) -> bool {
        replicator::has_groups(&self.config.data_dir)
    }

    /// Checks that this node can store a copy. Blocks.
    pub(crate) fn probe_replication(&self) -> Result<(), replicator::Unsupported> {
        replicator::probe(&self.config.data_dir)
    }

    /// Stops the replicator and its devices, if it runs. The copies stay on disk.
    pub(crate) async fn stop_replicator(&self) {
        let run_dir = self.config.run_dir.clone();
        if let Err(status) = blocking(move || replicator::stop(&run_dir)).await {
            let run_dir = self.config.run_dir.display();
            warn!(
                error = status.message(),
                "cannot stop the replicator: run `shoal replicator stop {run_dir}`"
            );
        }
    }

    /// Releases the [holds](standby_hold) of a node, except those of the owners in `keep`.
    pub(crate) async fn release_standby_images(&self, node: NodeId, keep: &BTreeSet<String>) {
        let release = async {
            let (store, prefix) = (self.distribution.images().await?, standby_hold(node, ""));
            for hold in store.holds().await.map_err(|error| Status::internal(full_chain(&error)))? {
                if hold.owner.starts_with(&prefix) && !keep.contains(&hold.owner) {
                    store.release(&hold.owner).await.map_err(|error| Status::internal(full_chain(&error)))?;
                }
            }
            Ok::<(), Status>(())
        };
        if let Err(status) = release.await {
            warn!(error = status.message(), "cannot release the images of a former standby");
        }
    }
}
