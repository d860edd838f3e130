//! The state machine openraft drives: it holds the replicated [`State`] and tells watchers of changes.

use super::{EntryResults, Member, RaftId, TypeConfig, Written, check_state};
use manager_core::state::{AuditEvent, AuditRecord, Change, Event, ObjectId, Refusal, State, StateSnapshot};
use manager_store::raft::{SnapshotStore, Synced};
use openraft::{
    AnyError, EntryPayload, LogId, RaftSnapshotBuilder, Snapshot, SnapshotMeta, StorageError, StorageIOError,
    StoredMembership, storage::RaftStateMachine,
};
use proto::log_lines::together;
use std::{
    io::Cursor,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use storage::{disk::Disk, sabotage::Sabotage};
use tokio::sync::{broadcast, watch};
use tracing::info;

/// By how many changes a slow watcher may be behind before it has to look at everything again.
const CHANGES_KEPT: usize = 1024;
/// The same for who wants each state as well. An earlier one keeps all that has changed since in memory, which is megabytes while
/// thousands of tasks are placed.
const STEPS_KEPT: usize = 64;

/// The objects that entries of the log changed, one or several at once, if any; `None` after a snapshot was taken in, as nobody knows
/// what is different.
pub type Changes = Option<Arc<[Event]>>;

/// What entries of the log did, one or several at once.
#[derive(Debug, Clone)]
pub struct Step {
    /// The state after them.
    pub state: State,
    /// What they changed.
    pub changes: Changes,
}

/// The state as it is now, and what changed in it; clones share it.
#[derive(Debug, Clone)]
pub struct Feed {
    state: Arc<watch::Sender<State>>,
    /// The same in one piece: a clone of a state counts the holders of each of its many parts.
    latest: Arc<Mutex<Arc<State>>>,
    /// Told when the cluster's settings, its nodes or the managers' group may have changed.
    cluster: Arc<watch::Sender<()>>,
    /// Notified when [`State::sites_changed_at`] changes.
    sites: Arc<watch::Sender<()>>,
    changes: broadcast::Sender<Changes>,
    steps: broadcast::Sender<Step>,
}

impl Default for Feed {
    fn default() -> Self {
        Self {
            state: Arc::new(watch::Sender::new(State::default())),
            latest: Arc::default(),
            cluster: Arc::default(),
            sites: Arc::default(),
            changes: broadcast::Sender::new(CHANGES_KEPT),
            steps: broadcast::Sender::new(STEPS_KEPT),
        }
    }
}

impl Feed {
    /// The state as it is now. It shares everything with the one the next change is applied to.
    pub fn snapshot(&self) -> State {
        self.state.borrow().clone()
    }

    /// The same for who only looks at it.
    pub fn latest(&self) -> Arc<State> {
        self.lock_latest().clone()
    }

    fn lock_latest(&self) -> MutexGuard<'_, Arc<State>> {
        // Nothing that panics is done under the lock.
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The state now and whenever it changes; changes that come fast are seen as one.
    pub fn watch(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    /// Told whenever the cluster's settings, its nodes or the managers' group may have changed.
    pub fn cluster_changes(&self) -> watch::Receiver<()> {
        self.cluster.subscribe()
    }

    /// Returns a receiver that is notified when an input of the sites or their certificates may have changed.
    pub fn site_changes(&self) -> watch::Receiver<()> {
        self.sites.subscribe()
    }

    /// What changes from now on. A receiver that falls behind is told so and looks at everything.
    pub fn changes(&self) -> broadcast::Receiver<Changes> {
        self.changes.subscribe()
    }

    /// The same with the state after each change, for who follows soon.
    pub fn steps(&self) -> broadcast::Receiver<Step> {
        self.steps.subscribe()
    }

    fn publish(&self, state: State, events: Option<Vec<Event>>) {
        let latest = Arc::new(state.clone());
        // The previous state is freed outside the lock.
        let before = std::mem::replace(&mut *self.lock_latest(), latest);
        self.state.send_replace(state.clone());
        let is_of_cluster = |event: &Event| matches!(event.object, ObjectId::Cluster | ObjectId::Node(_));
        if events.as_ref().is_none_or(|events| events.iter().any(is_of_cluster)) {
            self.cluster.send_replace(());
        }
        if before.sites_changed_at() != state.sites_changed_at() {
            self.sites.send_replace(());
        }
        let changes: Changes = events.map(Into::into);
        // Without receivers there is nobody to tell.
        let _ = self.changes.send(changes.clone());
        let _ = self.steps.send(Step { state, changes });
    }
}

/// Applies committed entries to the state. The state itself is in memory; what is durable is the
/// log and the newest snapshot, from which it is built again.
pub struct StateMachine<D> {
    state: State,
    applied: Option<LogId<RaftId>>,
    membership: StoredMembership<RaftId, Member>,
    snapshots: SnapshotStore<TypeConfig, D>,
    feed: Feed,
    synced: Option<Synced<TypeConfig>>,
    /// The snapshot that it began with. openraft asks for it as it starts, and a large one is not read twice for that.
    loaded: Option<Snapshot<TypeConfig>>,
}

impl<D: Disk> StateMachine<D> {
    /// The state machine as its newest snapshot has it.
    pub async fn open(
        snapshots: SnapshotStore<TypeConfig, D>,
        feed: Feed,
    ) -> Result<Self, StorageError<RaftId>> {
        let stored = snapshots.load().await.map_err(|error| read_error(&error))?;
        let mut machine = Self {
            state: State::default(),
            applied: None,
            membership: StoredMembership::default(),
            snapshots,
            feed,
            synced: None,
            loaded: None,
        };
        if let Some((meta, bytes)) = stored {
            machine.take_up(&meta, &bytes)?;
            machine.loaded = Some(Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) });
        }
        Ok(machine)
    }

    /// The same for a leader whose log may be behind on its own disk: it carries out only what is written there.
    pub fn behind(self, synced: Synced<TypeConfig>) -> Self {
        Self { synced: Some(synced), ..self }
    }

    fn take_up(
        &mut self,
        meta: &SnapshotMeta<RaftId, Member>,
        bytes: &[u8],
    ) -> Result<(), StorageError<RaftId>> {
        let image: StateSnapshot = rmp_serde::from_slice(bytes).map_err(|error| read_error(&error))?;
        self.state = State::from_image(image).map_err(|error| read_error(&error))?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        // There is no list of what is different: watchers look at everything.
        self.feed.publish(self.state.clone(), None);
        Ok(())
    }
}

impl<D: Disk> RaftStateMachine<TypeConfig> for StateMachine<D> {
    type SnapshotBuilder = Builder<D>;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<RaftId>>, StoredMembership<RaftId, Member>), StorageError<RaftId>> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<EntryResults>, StorageError<RaftId>>
    where
        I: IntoIterator<Item = openraft::Entry<TypeConfig>> + Send,
        I::IntoIter: Send,
    {
        let mut events = Vec::new();
        let mut answers = Vec::new();
        for entry in entries {
            let log_id = entry.log_id;
            if let Some(synced) = self.synced.as_ref().filter(|_| !Sabotage::EarlyCommits.is_on()) {
                synced.reach(&log_id).await?;
            }
            self.applied = Some(log_id);
            answers.push(match entry.payload {
                EntryPayload::Blank => EntryResults::new(),
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                    self.feed.cluster.send_replace(());
                    EntryResults::new()
                }
                EntryPayload::Normal(entry) => together(|| {
                    entry
                        .batches
                        .iter()
                        .map(|batch| apply_batch(&mut self.state, batch, &mut events))
                        .collect()
                }),
            });
            check_state(&self.state).map_err(|error| StorageIOError::apply(log_id, AnyError::new(&error)))?;
        }
        self.feed.publish(self.state.clone(), Some(events));
        Ok(answers)
    }

    async fn get_snapshot_builder(&mut self) -> Builder<D> {
        self.loaded = None;
        Builder {
            state: self.state.clone(),
            applied: self.applied,
            membership: self.membership.clone(),
            snapshots: self.snapshots.clone(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError<RaftId>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<RaftId, Member>,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError<RaftId>> {
        self.loaded = None;
        let bytes = snapshot.into_inner();
        self.snapshots.save(meta, &bytes).await.map_err(|error| write_error(&error))?;
        self.take_up(meta, &bytes)?;
        check_state(&self.state).map_err(|error| read_error(&error))?;
        info!(snapshot = %meta.snapshot_id, bytes = bytes.len(), "snapshot installed");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError<RaftId>> {
        if let Some(loaded) = self.loaded.take() {
            return Ok(Some(loaded));
        }
        let stored = self.snapshots.load().await.map_err(|error| read_error(&error))?;
        Ok(stored.map(|(meta, bytes)| Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) }))
    }
}

fn apply_batch(state: &mut State, batch: &[Written], events: &mut Vec<Event>) -> Result<u64, Refusal> {
    for transaction in batch {
        events.extend(state.apply(transaction)?.events);
        if transaction.changes.iter().any(|change| matches!(change, Change::Audit(_))) {
            log_audit(state);
        }
    }
    Ok(state.version())
}

/// Writes who did what to this manager's own log as well: the state forgets the oldest records. A manager that starts goes through
/// entries again; their records come with the same numbers.
pub(crate) fn log_audit(state: &State) {
    let Some(AuditRecord { number, deed, digest }) = state.last_audit() else { return };
    let AuditEvent { at, who, from, call, objects } = deed;
    info!(number, at = at.0, who, from, call, ?objects, digest, "audit record");
}

/// Makes a snapshot of the state as it was when the builder was asked for, while changes go on.
pub struct Builder<D> {
    state: State,
    applied: Option<LogId<RaftId>>,
    membership: StoredMembership<RaftId, Member>,
    snapshots: SnapshotStore<TypeConfig, D>,
}

impl<D: Disk> RaftSnapshotBuilder<TypeConfig> for Builder<D> {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError<RaftId>> {
        // It goes on, and what has changed since stays in memory: so this one is let go of before its image is saved, which takes
        // longer than to make that.
        let state = std::mem::take(&mut self.state);
        let write_out = move || rmp_serde::to_vec_named(&state.as_image());
        // Flattening and writing out a large state takes a while, and openraft's heartbeats must not wait. A simulation has
        // one thread, or the order of events would be a matter of chance.
        let bytes = match self.snapshots.waits() {
            true => tokio::task::spawn_blocking(write_out).await.map_err(|error| write_error(&error))?,
            false => write_out(),
        };
        let bytes = bytes.map_err(|error| write_error(&error))?;
        let id = self.applied.map_or_else(|| "empty".to_owned(), |applied| applied.to_string());
        let meta = SnapshotMeta {
            last_log_id: self.applied,
            last_membership: self.membership.clone(),
            snapshot_id: id,
        };
        self.snapshots.save(&meta, &bytes).await.map_err(|error| write_error(&error))?;
        Ok(Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) })
    }
}

fn read_error(error: &(impl std::error::Error + 'static)) -> StorageError<RaftId> {
    StorageIOError::read_snapshot(None, AnyError::new(error)).into()
}

fn write_error(error: &(impl std::error::Error + 'static)) -> StorageError<RaftId> {
    StorageIOError::write_snapshot(None, AnyError::new(error)).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::TestHarness;
    use manager_store::raft::DiskThread;
    use storage::disk::{KeyRange, MemDisk, Op, Table};

    #[test]
    fn whoever_is_slow_to_follow_keeps_few_earlier_states_in_memory() {
        let (feed, mut harness) = (Feed::default(), TestHarness::new());
        let _slow = (feed.changes(), feed.steps());
        let publish = |_| {
            harness.edit_cluster(|cluster| cluster.spec.task_history_limit += 1);
            feed.publish(harness.state.clone(), Some(Vec::new()));
            harness.state.cluster().map(Arc::downgrade).unwrap()
        };
        let clusters: Vec<_> = (0..10 * STEPS_KEPT).map(publish).collect();
        let kept = clusters.iter().filter(|cluster| cluster.strong_count() > 0).count();
        assert_eq!(kept, STEPS_KEPT);
    }

    #[test]
    fn only_a_change_of_the_sites_notifies_their_watchers() {
        let (feed, mut harness) = (Feed::default(), TestHarness::new());
        feed.publish(harness.state.clone(), None);
        let sites = feed.site_changes();
        harness.edit_cluster(|cluster| cluster.spec.task_history_limit += 1);
        feed.publish(harness.state.clone(), Some(Vec::new()));
        assert!(!sites.has_changed().unwrap());
        harness.edit_cluster(|cluster| cluster.spec.edge.traefik_labels = true);
        feed.publish(harness.state.clone(), Some(Vec::new()));
        assert!(sites.has_changed().unwrap());
    }

    #[tokio::test]
    async fn a_manager_that_starts_reads_its_snapshot_once() {
        let disk = MemDisk::new();
        let open = || {
            let snapshots = SnapshotStore::new(DiskThread::start(disk.clone()).unwrap());
            StateMachine::open(snapshots, Feed::default())
        };
        let saved = open().await.unwrap().get_snapshot_builder().await.build_snapshot().await.unwrap();
        let mut machine = open().await.unwrap();
        disk.batch(vec![Op::remove_range(Table::new("raft-snapshot-part"), KeyRange::all())]).unwrap();
        let found = machine.get_current_snapshot().await.unwrap().unwrap();
        assert_eq!((found.meta, found.snapshot), (saved.meta, saved.snapshot));
        assert!(machine.get_current_snapshot().await.is_err(), "others have to see what is on the disk");
    }
}
