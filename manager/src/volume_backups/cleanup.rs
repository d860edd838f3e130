//! Removes what operations leave on nodes: staging directories, dumps and old copies.

use super::{VolumeBackups, driver::Driver, restore::relay_path};
use crate::{clock::Clock, rpc::status::of_propose};
use manager_core::{
    backups,
    state::records::backups::{OperationId, OperationKind, Retirement},
};
use proto::{
    model::NodeId,
    wire::{
        NodeQuery,
        volume_step::{Discard, Kind, Retire},
    },
};
use std::{collections::BTreeSet, time::Duration};
use tonic::Status;
use tracing::info;

/// Deleting a volume with many files takes minutes.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(600);

/// Discards the leftovers of a finished operation on a node, and runs the `after` commands that it missed there.
pub(super) async fn discard(leader: &VolumeBackups, id: OperationId, node: NodeId) -> Result<(), Status> {
    let Some(operation) = leader.store.latest().backups().operation(id).cloned() else { return Ok(()) };
    let driver = Driver::new(leader, operation);
    driver.start_step(node, Kind::Discard(Discard::default())).await?.finish(&|_| {}).await?;
    for part in driver.parts().iter().filter(|part| part.operation.target == node) {
        if matches!(part.operation.kind, OperationKind::Restore { .. }) {
            for volume in &part.operation.volumes {
                leader.steps.delete_repository(node, relay_path(id, volume)).await?;
            }
        }
        Box::pin(part.run_missed_after()).await?;
    }
    leader.commit(&|state| Ok(backups::record_discarded(state, id, node))).await
}

/// Renames an old copy, or removes one that has expired.
pub(super) async fn retire(leader: &VolumeBackups, retirement: &Retirement) -> Result<(), Status> {
    let (node, keep_as) = (retirement.node, &retirement.keep_as);
    if retirement.renamed_at.is_none() {
        let retire = Retire { volume: retirement.name.clone(), keep_as: keep_as.clone() };
        let is_kept = leader.steps.run(node, Kind::Retire(retire)).await?.is_kept;
        leader
            .commit(&|state| Ok(backups::record_renamed(state, retirement, is_kept, Clock::wall())))
            .await?;
        info!(%node, volume = %retirement.name, %keep_as, is_kept, "old copy retired");
    } else {
        let probed = leader.steps.probe(node, vec![keep_as.clone()]).await?;
        // A copy that a container uses now belongs to the user.
        if probed.volumes.get(keep_as).is_some_and(|volume| volume.standalone_containers.is_empty()) {
            let query = NodeQuery { remove_volume: keep_as.clone(), ..Default::default() };
            let removed = leader.volumes.queries.query(node, query, REMOVAL_TIMEOUT).await;
            removed.map_err(|error| Status::unavailable(error.to_string()))?;
            info!(%node, volume = %keep_as, "old copy removed");
        }
        leader.commit(&|state| Ok(backups::record_removed(state, retirement))).await?;
    }
    leader.volumes.nodes(vec![node], &BTreeSet::new()).await.map(drop).map_err(of_propose)
}
