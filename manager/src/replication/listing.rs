//! Lists the replicated volumes, with the failures that the daemons report beside the state of their copies.

use super::{Replication, reports::Entry};
use crate::clock::Clock;
use manager_core::{
    replication::list,
    state::{State, derived::claims::host_paths},
};
use proto::{
    model::{MountKind, ServiceSpec, User},
    wire::{ListReplicatedVolumesResponse, ReplicatedVolume},
};
use tokio::time::Instant;

impl Replication {
    /// Returns the volumes that a user may see.
    pub(crate) fn list(&self, state: &State, user: Option<&User>) -> ListReplicatedVolumesResponse {
        let mut listed = list(state, &self.reports(state), user, Clock::wall());
        let (table, now) = (self.table.borrow(), Instant::now());
        for volume in &mut listed.volumes {
            let [primary, standby] =
                [&volume.node_id, &volume.standby_node_id].map(|id| table.get(id.parse().ok()?, now));
            let failure = replicator_problem(primary, &volume.hostname)
                .or_else(|| replicator_problem(standby, &volume.standby_hostname));
            if let Some(failure) = failure {
                volume.problem = failure;
            } else if volume.problem.is_empty() {
                volume.problem = standby.and_then(|it| image_problem(state, it, volume)).unwrap_or_default();
            }
        }
        listed
    }
}

fn replicator_problem(entry: Option<&Entry>, hostname: &str) -> Option<String> {
    let error = &entry?.error;
    (!error.is_empty())
        .then(|| format!("the replicator of node {hostname} failed: {error}; see that node's daemon log"))
}

fn image_problem(state: &State, standby: &Entry, volume: &ReplicatedVolume) -> Option<String> {
    standby.image_errors.iter().find_map(|(service, error)| {
        let spec = &state.service(service.parse().ok()?)?.spec;
        mounts(spec, &volume.name).then(|| {
            format!(
                "standby {} cannot fetch the image of service {}, which a failover needs: {error}; check that node's \
                 access to the registry",
                volume.standby_hostname, spec.name
            )
        })
    })
}

/// Returns whether a service mounts a volume or host path. A template matches by the text around its placeholders.
fn mounts(spec: &ServiceSpec, volume: &str) -> bool {
    let is_match = |source: &str| match (source.split_once("{{"), source.rsplit_once("}}")) {
        (Some((prefix, _)), Some((_, suffix))) => volume.starts_with(prefix) && volume.ends_with(suffix),
        _ => source == volume,
    };
    let mut kinds = spec.task.container.mounts.iter().map(|mount| &mount.kind);
    kinds.any(|kind| matches!(kind, MountKind::Volume { name: Some(name), .. } if is_match(name)))
        || host_paths(spec).contains(volume)
}
