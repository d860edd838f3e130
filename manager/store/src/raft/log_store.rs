//! Raft's log and vote on a disk, as openraft wants them.

use std::{
    fmt::Debug,
    ops::RangeBounds,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use openraft::{
    LogId, LogState, NodeId, OptionalSend, RaftLogId, RaftLogReader, RaftTypeConfig, StorageError,
    StorageIOError, Vote,
    entry::RaftPayload,
    storage::{LogFlushed, RaftLogStorage},
};
use serde::de::DeserializeOwned;
use storage::{
    disk::{Disk, KeyRange, Op, Table},
    sabotage::Sabotage,
};

use super::{
    DiskThread, LogReader, RaftStoreError, SnapshotStore, Synced,
    clearing::Clearing,
    codec::{decode, encode},
    log_reader::{ENTRY, LOG, LogIndex, last_log_id},
    tail::Tail,
};

const META: Table = Table::new("raft-meta");
const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";

/// Keeps raft's log and vote on a disk.
///
/// Votes and entries are durable before they are acknowledged, but for those that the leader makes itself (see
/// [`LogStore::ahead_of_disk`]). The committed id is written along with
/// whatever is written next, because raft can do without it and it is not worth a sync of its own.
pub struct LogStore<C: RaftTypeConfig, D> {
    reader: LogReader<C, D>,
    written: Arc<AtomicU64>,
    snapshots: Option<SnapshotStore<C, D>>,
    synced: Synced<C>,
    clearing: Clearing<D>,
    /// The member whose log this is, if its own entries may be behind on the disk.
    ahead: Option<C::NodeId>,
}

/// Entries, and how they are written.
type Written<C> = Vec<(<C as RaftTypeConfig>::Entry, Vec<u8>)>;

impl<C: RaftTypeConfig<Entry: Clone>, D: Disk> LogStore<C, D> {
    /// Reads where the log begins and ends, and the vote.
    pub async fn open(disk: DiskThread<D>) -> Result<Self, RaftStoreError> {
        let index = disk.run(|disk| open::<C, D>(disk)).await?;
        let clearing = Clearing::new(&disk);
        let synced = Synced::new(index.last.clone());
        let reader = LogReader { index: Arc::new(Mutex::new(index)), disk };
        Ok(Self { reader, written: Arc::default(), snapshots: None, synced, clearing, ahead: None })
    }

    /// Counts the bytes of all entries that are written from now on.
    pub fn written(&self) -> Arc<AtomicU64> {
        self.written.clone()
    }

    /// Has openraft send changes that this member makes as the leader while they are still being written here. Whoever
    /// carries out or tells what is committed has to go by the second answer.
    ///
    /// A leader whose process ends may so lose entries that others have. It must not lead on in the same term, in which it
    /// would give their places to others: it forgets that it was elected. Entries that change the group are not sent ahead,
    /// because openraft goes by them at once.
    #[must_use]
    pub fn ahead_of_disk(mut self, me: C::NodeId) -> (Self, Synced<C>) {
        self.ahead = Some(me);
        if let Some(vote) = self.reader.index().vote.as_mut().filter(|vote| self.is_own(vote)) {
            vote.committed &= Sabotage::ResumedLead.is_on();
        }
        let synced = self.synced.clone();
        (self, synced)
    }

    /// Whether this member has voted for itself.
    fn is_own(&self, vote: &Vote<C::NodeId>) -> bool {
        self.ahead.is_some() && vote.leader_id().voted_for() == self.ahead
    }

    /// Whether these are changes that this member makes as the leader.
    fn may_run_ahead<'a>(&self, mut entries: impl Iterator<Item = &'a C::Entry>) -> bool {
        let leads =
            self.reader.index().vote.as_ref().is_some_and(|vote| vote.is_committed() && self.is_own(vote));
        leads && entries.all(|entry| !entry.is_blank() && entry.get_membership().is_none())
    }

    /// Has the log give nothing up before a snapshot of it is saved.
    ///
    /// openraft purges what the leader's snapshot covers while that is still being written. If the power failed in between,
    /// the manager would have neither, and could not start again.
    #[must_use]
    pub fn behind(self, snapshots: SnapshotStore<C, D>) -> Self {
        Self { snapshots: Some(snapshots), ..self }
    }

    async fn write(&self, ops: Vec<Op>) -> Result<(), RaftStoreError> {
        self.reader.disk.run(move |disk| Ok(disk.batch(ops)?)).await
    }

    /// Returns the operation that records the committed id.
    fn put_committed(&self) -> Result<Op, RaftStoreError> {
        let committed = self.reader.index().committed.clone();
        Ok(Op::put(META, COMMITTED, encode(COMMITTED, &committed)?))
    }

    async fn store_vote(&self, vote: &Vote<C::NodeId>) -> Result<(), RaftStoreError> {
        // Only read at the next start, also by programs that do not take it back themselves.
        let lasting = if self.is_own(vote) && !Sabotage::ResumedLead.is_on() {
            Vote { committed: false, ..vote.clone() }
        } else {
            vote.clone()
        };
        self.write(vec![Op::put(META, VOTE, encode(VOTE, &lasting)?)]).await?;
        self.reader.index().vote = Some(vote.clone());
        Ok(())
    }

    async fn store_entries(&self, entries: Written<C>) -> Result<(), RaftStoreError> {
        let mut last = self.reader.index().last.clone();
        let mut ops = vec![self.put_committed()?];
        let mut kept = Vec::with_capacity(entries.len());
        for (entry, written) in entries {
            let log_id = entry.get_log_id();
            match &last {
                Some(last) if log_id.index > last.index + 1 => {
                    return Err(RaftStoreError::Gap { last: last.index, index: log_id.index });
                }
                // An entry may be written again in its place.
                Some(last) if log_id.index < last.index => {}
                _ => last = Some(log_id.clone()),
            }
            let (key, bytes) = (log_id.index.to_be_bytes(), written.len());
            ops.push(Op::put(LOG, key, written));
            kept.push((entry, bytes));
        }
        let synced = self.synced.clone();
        let end = last.clone();
        let write = move |disk: &D| {
            let written = disk.batch(ops).map_err(RaftStoreError::from);
            synced.note(end, written.as_ref().copied());
            written
        };
        if self.may_run_ahead(kept.iter().map(|(entry, _)| entry)) {
            self.reader.disk.begin(write)?;
        } else {
            self.reader.disk.run(write).await?;
        }
        let mut index = self.reader.index();
        index.last = last;
        for (entry, bytes) in kept {
            self.written.fetch_add(bytes as u64, Ordering::Relaxed);
            index.tail.push(entry.get_log_id().index, entry, bytes);
        }
        Ok(())
    }

    async fn remove_from(&self, from: u64) -> Result<(), RaftStoreError> {
        let ops = vec![Op::remove_range(LOG, KeyRange::from(from.to_be_bytes()))];
        let last = self.reader.disk.run(move |disk| {
            disk.batch(ops)?;
            last_log_id::<C, D>(disk)
        });
        let last = last.await?;
        let mut index = self.reader.index();
        index.last = later(last, index.purged.clone());
        self.synced.note(index.last.clone(), Ok(()));
        index.tail.truncate(from);
        Ok(())
    }

    async fn remove_upto(&mut self, upto: LogId<C::NodeId>) -> Result<(), RaftStoreError> {
        if let Some(snapshots) = &self.snapshots {
            snapshots.wait_for(&upto).await?;
        }
        let purged = Op::put(META, PURGED, encode(PURGED, &upto)?);
        self.write(vec![self.put_committed()?, purged]).await?;
        self.clearing.clear(upto.index);
        let mut index = self.reader.index();
        index.tail.purge(upto.index);
        if index.last.as_ref().is_none_or(|last| last.index <= upto.index) {
            index.last = Some(upto.clone());
            self.synced.note(index.last.clone(), Ok(()));
        }
        index.purged = Some(upto);
        Ok(())
    }
}

fn open<C: RaftTypeConfig<Entry: Clone>, D: Disk>(disk: &D) -> Result<LogIndex<C>, RaftStoreError> {
    let purged = record::<Option<LogId<C::NodeId>>, D>(disk, PURGED)?.flatten();
    Ok(LogIndex {
        vote: record(disk, VOTE)?,
        committed: record::<Option<LogId<C::NodeId>>, D>(disk, COMMITTED)?.flatten(),
        // Purged entries may still be there.
        last: later(last_log_id::<C, D>(disk)?, purged.clone()),
        purged,
        tail: Tail::default(),
    })
}

/// The later of two places in the log. An entry that was given up may be of a later term than what took its place.
fn later<N: NodeId>(one: Option<LogId<N>>, other: Option<LogId<N>>) -> Option<LogId<N>> {
    if one.as_ref().map(|id| id.index) > other.as_ref().map(|id| id.index) { one } else { other }
}

fn record<T: DeserializeOwned, D: Disk>(disk: &D, what: &'static str) -> Result<Option<T>, RaftStoreError> {
    disk.get(META, what.as_bytes())?.map(|bytes| decode(what, &bytes)).transpose()
}

impl<C: RaftTypeConfig<Entry: Clone>, D: Disk> RaftLogReader<C> for LogStore<C, D> {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<C::Entry>, StorageError<C::NodeId>> {
        self.reader.try_get_log_entries(range).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<C::Entry>, StorageError<C::NodeId>> {
        self.reader.limited_get_log_entries(start, end).await
    }
}

impl<C: RaftTypeConfig<Entry: Clone>, D: Disk> RaftLogStorage<C> for LogStore<C, D> {
    type LogReader = LogReader<C, D>;

    async fn get_log_state(&mut self) -> Result<LogState<C>, StorageError<C::NodeId>> {
        let index = self.reader.index();
        Ok(LogState { last_purged_log_id: index.purged.clone(), last_log_id: index.last.clone() })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.reader.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        Ok(self.store_vote(vote).await.map_err(|error| StorageIOError::write_vote(error.for_raft()))?)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<C::NodeId>>, StorageError<C::NodeId>> {
        Ok(self.reader.index().vote.clone())
    }

    async fn save_committed(
        &mut self,
        committed: Option<LogId<C::NodeId>>,
    ) -> Result<(), StorageError<C::NodeId>> {
        // openraft waits for this as it goes on to carry the entries out. A leader whose disk hangs so falls silent, and is
        // replaced.
        if let Some(last) = committed.as_ref().filter(|_| !Sabotage::EarlyCommits.is_on()) {
            self.synced.reach(last).await?;
        }
        self.reader.index().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId<C::NodeId>>, StorageError<C::NodeId>> {
        Ok(self.reader.index().committed.clone())
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<C>) -> Result<(), StorageError<C::NodeId>>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let encoded: Result<Written<C>, RaftStoreError> = entries
            .into_iter()
            .map(|entry| {
                let written = encode(ENTRY, &entry)?;
                Ok((entry, written))
            })
            .collect();
        let stored = match encoded {
            Ok(entries) => self.store_entries(entries).await,
            Err(error) => Err(error),
        };
        stored.map_err(|error| StorageIOError::write_logs(error.for_raft()))?;
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        let truncated = self.remove_from(log_id.index).await;
        Ok(truncated.map_err(|error| StorageIOError::write_logs(error.for_raft()))?)
    }

    async fn purge(&mut self, log_id: LogId<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        let purged = self.remove_upto(log_id).await;
        Ok(purged.map_err(|error| StorageIOError::write_logs(error.for_raft()))?)
    }
}
