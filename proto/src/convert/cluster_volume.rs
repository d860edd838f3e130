//! Looks up volumes in a cluster-wide listing.

use crate::wire::{ClusterVolume, ListClusterVolumesResponse};
use tonic::Status;

impl ClusterVolume {
    /// Returns the volume's name.
    pub fn name(&self) -> &str {
        self.volume.as_ref().map_or("", |volume| &volume.name)
    }
}

impl ListClusterVolumesResponse {
    /// Returns the copy of a volume, unless there are none or several.
    pub fn only_copy(&self, name: &str) -> Result<&ClusterVolume, Status> {
        let copies: Vec<&ClusterVolume> = self.volumes.iter().filter(|copy| copy.name() == name).collect();
        match (copies.as_slice(), self.failures.first()) {
            (&[copy], _) => Ok(copy),
            ([], None) => {
                Err(Status::not_found(format!("no such volume: {name}; see `shoal volume ls --cluster`")))
            }
            ([], Some(failure)) => Err(Status::failed_precondition(format!(
                "cannot find volume {name}, which may be on node {}: {}; see `shoal node ls`",
                failure.hostname, failure.error
            ))),
            _ => {
                let nodes: Vec<_> =
                    copies.iter().map(|it| format!("{} ({})", it.hostname, it.node_id)).collect();
                let nodes = nodes.join(", ");
                Err(Status::invalid_argument(format!(
                    "volume {name} is on nodes {nodes}: select one with --node"
                )))
            }
        }
    }
}
