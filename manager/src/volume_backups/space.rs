//! Keeps the repositories of each holder within its budget.

use super::{VolumeBackups, driver::Driver, steps::repository_step};
use futures::future::join_all;
use manager_core::{
    backups,
    state::{
        State,
        records::backups::{BackupSet, Location, Snapshot},
    },
};
use proto::{
    aligned_timer::nap,
    byte_size,
    model::NodeId,
    wire::{
        Shortage,
        repository_step::{Forget, Kind as Action},
        volume_step::{Kind, Space},
    },
};
use std::{collections::BTreeSet, time::Duration};
use tonic::{Code, Status};
use tracing::{debug, warn};

/// How often a holder with less than [`AMPLE_BYTES`] is measured. Others are measured in one of [`ROUNDS`].
const INTERVAL: Duration = Duration::from_secs(10);
const AMPLE_BYTES: u64 = 4 << 30;
const ROUNDS: usize = 12;

/// Evicts snapshots from holders that are short of space, until it is dropped.
pub(super) async fn watch(leader: &VolumeBackups) {
    let mut ample = BTreeSet::new();
    for round in (0..ROUNDS).cycle() {
        leader.wait_for(&|state| !state.backups().sets.is_empty()).await;
        nap(INTERVAL).await;
        ample.retain(|_| round > 0);
        let due = &holders(&leader.store.latest()) - &ample;
        let checked = due.into_iter().map(|node| async move {
            let free = make_room(leader, node).await;
            let free =
                free.inspect_err(|status| debug!(%node, error = status.message(), "holder not measured"));
            free.is_ok_and(|bytes| bytes >= AMPLE_BYTES).then_some(node)
        });
        ample.extend(join_all(checked).await.into_iter().flatten());
    }
}

fn holders(state: &State) -> BTreeSet<NodeId> {
    let locations = state.backups().sets.values().flat_map(|set| &set.repositories);
    locations.filter_map(|it| if let Location::Node(node) = it { Some(*node) } else { None }).collect()
}

/// Returns the bytes that a holder's repositories may still grow by.
async fn make_room(leader: &VolumeBackups, node: NodeId) -> Result<u64, Status> {
    let space = leader.steps.run(node, Kind::Space(Space {})).await?;
    let shortage = space.shortage();
    if shortage != Shortage::None
        && !backups::evict(&leader.store.latest(), node, shortage).changes.is_empty()
    {
        warn!(%node, ?shortage, "removing old snapshots from a node that is short of space");
        leader.commit(&|state| Ok(backups::evict(state, node, shortage))).await?;
    }
    Ok(space.free_bytes)
}

impl Driver<'_> {
    /// Adds a snapshot to a repository with `write`, unless it is an automatic one, and has grown by more than the holder's budget.
    pub(super) async fn within_budget<T>(
        &self,
        set: &BackupSet,
        snapshot: &Snapshot,
        to: Location,
        write: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let Location::Node(holder) = to else { return write.await };
        // One that is known only from a listing has no size.
        let held = set.snapshots.iter().find(|it| it.locations.contains(&to)).map(|it| it.size_bytes);
        let growth = if held == Some(0) { 0 } else { snapshot.size_bytes.saturating_sub(held.unwrap_or(0)) };
        if snapshot.is_automatic
            && growth > 0
            && let Ok(space) = self.leader.steps.run(holder, Kind::Space(Space {})).await
            && growth > space.free_bytes
        {
            return Err(Status::resource_exhausted(format!(
                "it needs {}, and automatic snapshots may use {} there: free some space, or give it a policy or `off` with \
                 `shoal volume update --backup`",
                byte_size::format(growth),
                byte_size::format(space.free_bytes)
            )));
        }
        let written = write.await;
        if written.as_ref().is_err_and(|status| status.code() == Code::ResourceExhausted) {
            // The part that was uploaded would keep the disk full.
            let prune = repository_step(self.leader.repository(set, to)?, Action::Forget(Forget::default()));
            if let Err(status) = self.step(self.leader.steps.me(), prune).await {
                warn!(volume = %set.name, error = status.message(), "cannot prune an incomplete snapshot");
            }
        }
        written
    }
}
