//! Backup scheduling: decides when the managers write a backup of the state.
//!
//! The time of the last one is in the state, so every manager learns of it and writes a file of its own: a disk that is lost
//! takes no backup with it that the others do not have.

use crate::{
    backups::transaction,
    moment::Moment,
    state::{
        State, Transaction,
        records::backups::{BackupChange, ClusterCopy},
    },
};
use proto::model::{Cluster, Timestamp};
use std::time::Duration;

/// How long after it was made a cluster has its first backup: by then there is something in it.
const FIRST_AFTER: Duration = Duration::from_secs(600);

/// Returns when the next backup is due; `None` if periodic backups are off.
pub fn next_at(cluster: &Cluster) -> Option<Timestamp> {
    let every = cluster.spec.backup_interval;
    if every.is_zero() {
        return None;
    }
    Some(match cluster.backups.last_at {
        Some(last) => last + every,
        None => cluster.created_at + every.min(FIRST_AFTER),
    })
}

/// The same, as a leader has it that began at a time and whose clock may be behind the one that wrote when the last one was made.
pub fn due_at(cluster: &Cluster, now: Timestamp, leader_since: Timestamp) -> Option<Timestamp> {
    next_at(cluster).map(|at| Moment { now, leader_since }.due(at, cluster.spec.backup_interval))
}

/// Has every manager write a backup; `None` if there is no cluster yet. `new_key` is the secret of all backups
/// if there is none yet.
pub fn begin(state: &State, now: Timestamp, new_key: impl FnOnce() -> String) -> Option<Transaction> {
    let mut begun = change(state, now, |cluster| {
        set_due(cluster, now);
        if cluster.backups.key.is_empty() {
            cluster.backups.key = new_key();
        }
    })?;
    // A client that waits for the bucket's copy must not take an earlier error for its own.
    if let ClusterCopy { at, error: Some(_) } = &state.backups().cluster_copy {
        let cleared = BackupChange::SetClusterCopy(ClusterCopy { at: *at, error: None });
        begun.changes.extend(transaction(vec![cleared]).changes);
    }
    Some(begun)
}

/// Notes in the state that a backup is to be written now.
pub(crate) fn set_due(cluster: &mut Cluster, now: Timestamp) {
    cluster.backups.last_at = Some(time_of_next(cluster, now));
}

/// The time that a backup bears which is written now: a later one than the last, as that leader's clock may have been ahead, and two
/// in one millisecond are two all the same.
pub fn time_of_next(cluster: &Cluster, now: Timestamp) -> Timestamp {
    cluster.backups.last_at.map_or(now, |last| now.max(last + Duration::from_millis(1)))
}

/// Gives the cluster the secret that its backups are encrypted with.
pub fn set_key(state: &State, now: Timestamp, key: String) -> Option<Transaction> {
    change(state, now, |cluster| cluster.backups.key = key)
}

fn change(state: &State, now: Timestamp, change: impl FnOnce(&mut Cluster)) -> Option<Transaction> {
    let cluster = state.cluster()?;
    let mut changed = Cluster::clone(cluster);
    change(&mut changed);
    Some(Transaction::of_cluster(changed, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestHarness;

    const HOUR: Duration = Duration::from_secs(3600);

    fn next(harness: &TestHarness) -> Option<Timestamp> {
        next_at(harness.state.cluster().unwrap())
    }

    #[test]
    fn the_first_backup_comes_soon_and_the_next_after_the_interval() {
        let mut harness = TestHarness::new();
        let made_at = harness.state.cluster().unwrap().created_at;
        assert_eq!(next(&harness), Some(made_at + FIRST_AFTER));
        let first = begin(&harness.state, harness.now, || "key".into()).unwrap();
        harness.apply(&first);
        assert_eq!(next(&harness), Some(harness.now + 12 * HOUR));
        harness.edit_cluster(|cluster| cluster.spec.backup_interval = HOUR);
        assert_eq!(next(&harness), Some(harness.now + HOUR));
        harness.edit_cluster(|cluster| cluster.spec.backup_interval = Duration::ZERO);
        assert_eq!(next(&harness), None);
    }

    #[test]
    fn a_cluster_keeps_its_key_and_tells_two_backups_of_one_moment_apart() {
        let mut harness = TestHarness::new();
        for key in ["first", "second"] {
            let begun = begin(&harness.state, harness.now, || key.into()).unwrap();
            harness.apply(&begun);
        }
        let backups = harness.state.cluster().unwrap().backups.clone();
        assert_eq!(
            (backups.key.as_str(), backups.last_at),
            ("first", Some(harness.now + Duration::from_millis(1)))
        );
    }
}
