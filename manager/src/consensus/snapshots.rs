//! Triggers Raft snapshots: when the log has grown by the number of entries in the cluster's settings or has
//! become large, and when the cluster's feature level has risen.

use crate::consensus::{raft::Raft, store::Store};
use manager_core::state::State;
use proto::model::ClusterSpec;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::sleep;
use tracing::{info, warn};

/// [`Course::log_bytes`] if nobody says otherwise.
pub(crate) const LOG_BYTES: u64 = 64 << 20;
/// A log that is smaller than so many snapshots is not large: writing them would be most of the work.
const SNAPSHOTS: u64 = 4;
/// What a task has in a snapshot.
const TASK_BYTES: u64 = 400;
/// Entries that stay behind the snapshot of a large log; of a small one `raft::settings` has more stay.
const ENTRIES_KEPT: u64 = 50;
/// How long entries are left to be followed by others before the log is looked at.
const GATHER: Duration = Duration::from_millis(20);

/// What decides about the next snapshot besides the number of entries.
#[derive(Debug, Clone)]
pub(crate) struct Course {
    /// The feature level of the last snapshot.
    pub level: u32,
    /// Bytes that were written to the log so far.
    pub written: Arc<AtomicU64>,
    /// Bytes of the last snapshot.
    pub saved: Arc<AtomicU64>,
    /// Bytes of the log from which on it is large, whatever number of entries has them.
    pub log_bytes: u64,
}

/// The level of a state; zero if there is no cluster yet.
pub(crate) fn level_of(state: &State) -> u32 {
    state.cluster().map_or(0, |cluster| cluster.feature_level)
}

/// Takes snapshots until the group stops.
///
/// One that is taken as soon as the level rises keeps older programs out: they look at the snapshot's level when they start,
/// and would find the log harmless.
pub(crate) async fn run(raft: Raft, store: Store, mut course: Course) {
    let mut metrics = raft.data_metrics();
    let mut written_before = None;
    loop {
        let (applied, saved) = {
            let metrics = metrics.borrow_and_update();
            (metrics.last_applied.map_or(0, |id| id.index), metrics.snapshot.map_or(0, |id| id.index))
        };
        let state = store.latest();
        let level = level_of(&state);
        let interval = state.cluster().map_or_else(
            || ClusterSpec::default().snapshot_interval,
            |cluster| cluster.spec.snapshot_interval,
        );
        let tasks_bytes = state.count_tasks() as u64 * TASK_BYTES;
        // All that changes while a snapshot is taken would stay in memory as it was before.
        drop(state);
        let new = applied.saturating_sub(saved);
        let written = course.written.load(Ordering::Relaxed);
        // Where many tasks are made the next one is much larger than the last.
        let next_bytes = course.saved.load(Ordering::Relaxed).max(tasks_bytes);
        let is_large = written - written_before.unwrap_or(0) >= course.log_bytes.max(SNAPSHOTS * next_bytes);
        let is_long = new >= interval && is_worth(written_before.map(|before| written - before), next_bytes);
        if is_long || (new > 0 && (is_large || level > course.level)) {
            info!(applied, before = saved, level, is_large, "taking a snapshot");
            if let Err(error) = raft.trigger().snapshot().await {
                warn!(%error, "cannot take a snapshot");
                return;
            }
            // It is taken in the background; asking again before it is done would only repeat it.
            if metrics.wait_for(|metrics| metrics.snapshot.map_or(0, |id| id.index) > saved).await.is_err() {
                return;
            }
            (course.level, written_before) = (level, Some(written));
            // An error means that the group has stopped, which is found below.
            if is_large {
                let _ = raft.trigger().purge_log(applied.saturating_sub(ENTRIES_KEPT)).await;
            }
        }
        // They also change with each answer to a heartbeat.
        if metrics.wait_for(|metrics| metrics.last_applied.map_or(0, |id| id.index) != applied).await.is_err()
        {
            return;
        }
        sleep(GATHER).await;
    }
}

/// Whether a log that has grown by so many bytes is worth a snapshot: a few small entries are not worth that of a million tasks. What
/// an earlier process has written nobody has counted. Were it left out, a manager that is often started would keep its log for ever.
fn is_worth(grown: Option<u64>, next_bytes: u64) -> bool {
    grown.is_none_or(|grown| grown * SNAPSHOTS >= next_bytes.saturating_sub(LOG_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};

    #[test]
    fn a_long_log_waits_for_a_large_snapshot_but_not_over_a_restart() {
        const SAVED: u64 = 1 << 30;
        let worth = [Some(200 << 20), Some(240 << 20), None].map(|grown| is_worth(grown, SAVED));
        assert_eq!(worth, [false, true, true]);
        assert!(is_worth(Some(0), LOG_BYTES));
    }

    #[test]
    fn a_task_has_as_many_bytes_in_a_snapshot_as_are_reckoned_with() {
        const TASKS: u32 = 100;
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.create(service("web").replicas(TASKS));
        let size =
            |harness: &TestHarness| rmp_serde::to_vec_named(&harness.state.as_image()).unwrap().len() as u64;
        let before = size(&harness);
        harness.settle();
        let each = (size(&harness) - before) / u64::from(TASKS);
        assert!((TASK_BYTES * 3 / 4..TASK_BYTES * 5 / 4).contains(&each), "{each} bytes");
    }
}
