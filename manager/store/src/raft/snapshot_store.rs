//! The newest snapshot of the state machine on a disk.

use std::{
    marker::PhantomData,
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use openraft::{LogId, RaftTypeConfig, SnapshotMeta};
use serde::{Deserialize, Serialize};
use storage::disk::{Disk, DiskError, KeyRange, Op, Table};
use tokio::sync::{Mutex, watch};

use super::{
    DiskThread, RaftStoreError,
    codec::{decode, encode},
};

/// The record of the current snapshot.
const CURRENT: Table = Table::new("raft-snapshot");
const CURRENT_KEY: &[u8] = b"current";
/// The snapshots' bytes in parts, each under the snapshot's number and its own (`u64` and `u32`, big endian).
const PARTS: Table = Table::new("raft-snapshot-part");
/// Small enough that the log's writes wait for one such write only.
const PART_BYTES: usize = 1 << 20;
/// So many parts are removed at once, for the same reason.
const REMOVED_AT_ONCE: u32 = 8;
const SNAPSHOT: &str = "the snapshot";

/// Keeps the newest snapshot on a disk; clones share it.
///
/// The parts of a new snapshot are written beside the old one, and one batch puts it in the old
/// one's place: a crash leaves the one or the other. No job on the disk grows with the snapshot: a manager whose log waits for
/// seconds is taken for gone.
pub struct SnapshotStore<C, D> {
    disk: DiskThread<D>,
    /// One snapshot is saved at a time.
    saving: Arc<Mutex<()>>,
    /// Whether the last one could not be saved; changes with each.
    failed: Arc<watch::Sender<bool>>,
    bytes: Arc<AtomicU64>,
    config: PhantomData<fn() -> C>,
}

impl<C, D> Clone for SnapshotStore<C, D> {
    fn clone(&self) -> Self {
        Self {
            disk: self.disk.clone(),
            saving: self.saving.clone(),
            failed: self.failed.clone(),
            bytes: self.bytes.clone(),
            config: PhantomData,
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
struct Current<C: RaftTypeConfig> {
    number: u64,
    bytes: u64,
    meta: SnapshotMeta<C::NodeId, C::Node>,
}

impl<C: RaftTypeConfig, D: Disk> SnapshotStore<C, D> {
    /// Uses a disk, which may also hold the log.
    pub fn new(disk: DiskThread<D>) -> Self {
        let (saving, failed, bytes) = (Arc::default(), Arc::default(), Arc::default());
        Self { disk, saving, failed, bytes, config: PhantomData }
    }

    /// The size of the snapshot that was saved or loaded last.
    pub fn bytes(&self) -> Arc<AtomicU64> {
        self.bytes.clone()
    }

    /// Whether the disk waits for a device: see [`Disk::waits`].
    pub fn waits(&self) -> bool {
        self.disk.waits()
    }

    /// Saves a snapshot in place of the one before; it is durable when this returns.
    ///
    /// A snapshot of an older state than the one already there is dropped: it was being built while
    /// the newer one came from the leader.
    pub async fn save(
        &self,
        meta: &SnapshotMeta<C::NodeId, C::Node>,
        bytes: &[u8],
    ) -> Result<(), RaftStoreError> {
        let _saving = self.saving.lock().await;
        let saved = self.write_down(meta, bytes).await;
        // The log waits for no more than that.
        self.failed.send_replace(saved.is_err());
        // Also what a crash has left of those before it.
        if let Some(number) = saved?
            && let Err(error) = self.remove(KeyRange::until(part_key(number, 0))).await
        {
            tracing::warn!(%error, "cannot remove the previous snapshot; retrying with the next one");
        }
        Ok(())
    }

    /// Waits until a snapshot is on the disk that has everything up to an entry of the log.
    pub(super) async fn wait_for(&self, upto: &LogId<C::NodeId>) -> Result<(), RaftStoreError> {
        let mut failed = self.failed.subscribe();
        loop {
            let has_failed = *failed.borrow_and_update();
            let current = self.disk.run(current::<C, D>).await?;
            if current.is_some_and(|current| current.meta.last_log_id.as_ref() >= Some(upto)) {
                return Ok(());
            }
            if has_failed {
                return Err(DiskError::Stopped.into());
            }
            // The sender is held by this very store.
            let _ = failed.changed().await;
        }
    }

    /// The same, but for removing the one before; gives the new one's number, unless a newer one is there.
    async fn write_down(
        &self,
        meta: &SnapshotMeta<C::NodeId, C::Node>,
        bytes: &[u8],
    ) -> Result<Option<u64>, RaftStoreError> {
        let current = self.disk.run(current::<C, D>).await?;
        if current.as_ref().is_some_and(|current| current.meta.last_log_id > meta.last_log_id) {
            tracing::info!(snapshot = %meta.snapshot_id, "snapshot dropped, a newer one is stored");
            return Ok(None);
        }
        let number = current.map_or(0, |current| current.number + 1);
        // A crash may have left a part of one with this number.
        self.remove(KeyRange::from(part_key(number, 0))).await?;
        for (part, bytes) in (0u32..).zip(bytes.chunks(PART_BYTES)) {
            let op = Op::put(PARTS, part_key(number, part), bytes);
            self.write(vec![op]).await?;
        }
        let record = Current::<C> { number, bytes: bytes.len() as u64, meta: meta.clone() };
        self.write(vec![Op::put(CURRENT, CURRENT_KEY, encode(SNAPSHOT, &record)?)]).await?;
        self.bytes.store(record.bytes, Ordering::Relaxed);
        Ok(Some(number))
    }

    /// Removes parts of snapshots, a few at a time.
    async fn remove(&self, keys: KeyRange) -> Result<(), RaftStoreError> {
        loop {
            let keys = keys.clone();
            if !self.disk.run(move |disk| remove_some(disk, &keys)).await? {
                return Ok(());
            }
        }
    }

    /// What the newest snapshot says of itself, if there is one.
    pub async fn meta(&self) -> Result<Option<SnapshotMeta<C::NodeId, C::Node>>, RaftStoreError> {
        Ok(self.disk.run(current::<C, D>).await?.map(|current| current.meta))
    }

    /// Loads the newest snapshot, or returns `None` if none was ever saved.
    pub async fn load(&self) -> Result<Option<(SnapshotMeta<C::NodeId, C::Node>, Vec<u8>)>, RaftStoreError> {
        let mut before = None;
        while let Some(current) = self.disk.run(current::<C, D>).await? {
            if let Some(bytes) = self.read(&current).await? {
                self.bytes.store(current.bytes, Ordering::Relaxed);
                return Ok(Some((current.meta, bytes)));
            }
            // Another one may have taken its place meanwhile.
            if before.replace(current.number) == Some(current.number) {
                return Err(RaftStoreError::Damaged { what: SNAPSHOT });
            }
        }
        Ok(None)
    }

    /// Reads the parts of a snapshot, unless some are missing.
    async fn read(&self, current: &Current<C>) -> Result<Option<Vec<u8>>, RaftStoreError> {
        let mut bytes = Vec::new();
        for part in 0.. {
            if bytes.len() as u64 >= current.bytes {
                break;
            }
            let key = part_key(current.number, part);
            let read = self.disk.run(move |disk| Ok::<_, RaftStoreError>(disk.get(PARTS, &key)?));
            let Some(part) = read.await?.filter(|part| !part.is_empty()) else { return Ok(None) };
            bytes.extend(part);
        }
        Ok(Some(bytes).filter(|bytes| bytes.len() as u64 == current.bytes))
    }

    async fn write(&self, ops: Vec<Op>) -> Result<(), RaftStoreError> {
        self.disk.run(move |disk| Ok(disk.batch(ops)?)).await
    }
}

fn current<C: RaftTypeConfig, D: Disk>(disk: &D) -> Result<Option<Current<C>>, RaftStoreError> {
    disk.get(CURRENT, CURRENT_KEY)?.map(|record| decode(SNAPSHOT, &record)).transpose()
}

/// Removes the first parts in a range; says whether there were any.
fn remove_some<D: Disk>(disk: &D, keys: &KeyRange) -> Result<bool, RaftStoreError> {
    let mut first = None;
    disk.range(PARTS, keys, &mut |key, _| {
        first = Some(key);
        ControlFlow::Break(())
    })?;
    let Some(first) = first else { return Ok(false) };
    let (number, part) = first.split_last_chunk().ok_or(RaftStoreError::Damaged { what: SNAPSHOT })?;
    let end = [number, &(u32::from_be_bytes(*part) + REMOVED_AT_ONCE).to_be_bytes()].concat();
    disk.batch(vec![Op::remove_range(PARTS, KeyRange::between(first, end))])?;
    Ok(true)
}

fn part_key(number: u64, part: u32) -> Vec<u8> {
    [number.to_be_bytes().as_slice(), &part.to_be_bytes()].concat()
}
