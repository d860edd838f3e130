//! The snapshot store: the newest whole snapshot, whatever happens in between.

use manager_store::raft::{DiskThread, LogStore, SnapshotStore};
use openraft::{CommittedLeaderId, LogId, SnapshotMeta, storage::RaftLogStorage};
use std::{
    ops::ControlFlow,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};
use storage::disk::{Disk, DiskError, KeyRange, MemDisk, Op, SledDisk, Table, Visitor};

use crate::machine::Types;

fn meta(index: u64) -> SnapshotMeta<u64, openraft::BasicNode> {
    let last_log_id = Some(LogId::new(CommittedLeaderId::new(1, 1), index));
    SnapshotMeta { last_log_id, snapshot_id: format!("at-{index}"), ..SnapshotMeta::default() }
}

fn store<D: Disk>(disk: D) -> SnapshotStore<Types, D> {
    SnapshotStore::new(DiskThread::start(disk).unwrap())
}

/// How many parts of snapshots there are.
fn parts(disk: &MemDisk) -> usize {
    let mut parts = 0;
    disk.range(Table::new("raft-snapshot-part"), &KeyRange::all(), &mut |_, _| {
        parts += 1;
        ControlFlow::Continue(())
    })
    .unwrap();
    parts
}

/// Fails every batch after the first few, as a crash in between would.
struct Failing {
    disk: MemDisk,
    left: AtomicU32,
    /// The most parts that one batch has removed.
    removed: Arc<AtomicUsize>,
}

impl Disk for Failing {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
        self.disk.get(table, key)
    }

    fn range(&self, table: Table, keys: &KeyRange, visit: &mut Visitor<'_>) -> Result<(), DiskError> {
        self.disk.range(table, keys, visit)
    }

    fn last(&self, table: Table) -> Result<Option<(Vec<u8>, Vec<u8>)>, DiskError> {
        self.disk.last(table)
    }

    fn batch(&self, ops: Vec<Op>) -> Result<(), DiskError> {
        let spent = self.left.try_update(SeqCst, SeqCst, |left| left.checked_sub(1)).is_err();
        self.disk.set_full(spent);
        let before = parts(&self.disk);
        self.disk.batch(ops)?;
        self.removed.fetch_max(before.saturating_sub(parts(&self.disk)), SeqCst);
        Ok(())
    }

    fn waits(&self) -> bool {
        false
    }
}

#[tokio::test]
async fn a_snapshot_of_many_megabytes_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let bytes: Vec<u8> = (0..5_000_000u32).map(|at| (at / 1000) as u8).collect();
    store(SledDisk::open(dir.path()).unwrap()).save(&meta(7), &bytes).await.unwrap();
    let (found, loaded) = store(SledDisk::open(dir.path()).unwrap()).load().await.unwrap().unwrap();
    assert_eq!(found, meta(7));
    assert!(loaded == bytes);
}

#[tokio::test]
async fn only_the_newest_snapshot_is_kept() {
    let disk = MemDisk::new();
    let store = store(disk.clone());
    for index in 1..4 {
        store.save(&meta(index), &vec![index as u8; 3 << 20]).await.unwrap();
    }
    assert_eq!(store.load().await.unwrap().unwrap().0, meta(3));
    assert_eq!(parts(&disk), 3);
}

#[tokio::test]
async fn a_large_snapshot_is_removed_a_little_at_a_time_since_the_log_has_to_be_written_meanwhile() {
    let (disk, removed) = (MemDisk::new(), Arc::default());
    let watched = Failing { disk: disk.clone(), left: u32::MAX.into(), removed: Arc::clone(&removed) };
    let store = store(watched);
    for index in 1..3 {
        store.save(&meta(index), &vec![0; 12 << 20]).await.unwrap();
    }
    assert_eq!((parts(&disk), removed.load(SeqCst)), (12, 8));
}

#[tokio::test]
async fn what_a_crash_has_left_of_a_large_snapshot_is_removed_a_little_at_a_time_as_well() {
    let (disk, removed) = (MemDisk::new(), Arc::default());
    let crashing = Failing { disk: disk.clone(), left: AtomicU32::new(11), removed: Arc::default() };
    store(crashing).save(&meta(1), &vec![0; 12 << 20]).await.unwrap_err();
    disk.set_full(false);
    assert_eq!(parts(&disk), 11);
    let watched = Failing { disk: disk.clone(), left: u32::MAX.into(), removed: Arc::clone(&removed) };
    store(watched).save(&meta(2), b"small").await.unwrap();
    assert_eq!((parts(&disk), removed.load(SeqCst)), (1, 8));
}

#[tokio::test]
async fn a_snapshot_of_an_older_state_does_not_replace_a_newer_one() {
    let store = store(MemDisk::new());
    store.save(&meta(9), b"newer").await.unwrap();
    store.save(&meta(4), b"older").await.unwrap();
    assert_eq!(store.load().await.unwrap(), Some((meta(9), b"newer".to_vec())));
}

#[tokio::test]
async fn a_crash_at_any_point_leaves_the_one_snapshot_or_the_other() {
    for writes in 0.. {
        let disk = MemDisk::new();
        let (old, new) = (vec![1; 2 << 20], vec![2; 3 << 20]);
        store(disk.clone()).save(&meta(1), &old).await.unwrap();
        let left = writes.into();
        let saved =
            store(Failing { disk: disk.clone(), left, removed: Arc::default() }).save(&meta(2), &new).await;
        disk.set_full(false);
        let restarted = store(disk);
        let found = restarted.load().await.unwrap();
        if saved.is_ok() {
            assert!(found == Some((meta(2), new)));
            assert!(writes > 2, "no crash was tried in between");
            return;
        }
        assert!(found == Some((meta(1), old)), "after {writes} writes");
        // What the crash has left is in nobody's way.
        restarted.save(&meta(3), b"small").await.unwrap();
        assert_eq!(restarted.load().await.unwrap(), Some((meta(3), b"small".to_vec())));
    }
}

#[tokio::test]
async fn the_log_is_given_up_only_when_the_snapshot_that_covers_it_is_saved() {
    let disk = DiskThread::start(MemDisk::new()).unwrap();
    let snapshots = SnapshotStore::<Types, _>::new(disk.clone());
    let mut log = LogStore::open(disk).await.unwrap().behind(snapshots.clone());
    {
        let mut purge = pin!(log.purge(meta(7).last_log_id.unwrap()));
        snapshots.save(&meta(6), b"older").await.unwrap();
        assert!(tokio::time::timeout(Duration::ZERO, purge.as_mut()).await.is_err());
        snapshots.save(&meta(7), b"newer").await.unwrap();
        purge.await.unwrap();
    }
    assert_eq!(log.get_log_state().await.unwrap().last_purged_log_id, meta(7).last_log_id);
}
