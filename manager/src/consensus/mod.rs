//! Raft member of one manager: its log, its state machine, its transport to the peers, and its election
//! timing.
//!
//! All that is put in from outside is a disk, a network and the settings, so that a simulation runs this very code.

pub mod author;
pub(crate) mod elections;
pub mod leadership;
pub(crate) mod member_discovery;
pub(crate) mod members;
pub mod raft;
pub mod snapshots;
pub mod store;

pub use elections::{Call, FailureDetector};

use elections::PreVoter;
use manager_store::raft::{DiskThread, LogStore, RaftStoreError, SnapshotStore};
use proto::wire::raft_server::RaftServer;
use raft::{Feed, Network, OlderProgram, PeerLevels, Raft, RaftId, RaftService, StateMachine, check_state};
use snapshots::{Course, LOG_BYTES, level_of};
use std::{future::Future, sync::Arc};
use storage::disk::Disk;
use store::Store;
use tokio::sync::watch;

/// A failure to start a Raft member.
#[derive(Debug, thiserror::Error)]
pub enum ConsensusError {
    /// The log cannot be read.
    #[error("cannot read the Raft log")]
    Log(#[source] RaftStoreError),
    /// The snapshot cannot be loaded.
    #[error("cannot read the Raft snapshot")]
    Snapshot(#[source] openraft::StorageError<RaftId>),
    /// The binary is older than the cluster's state.
    #[error(transparent)]
    Older(#[from] OlderProgram),
    /// openraft does not start.
    #[error("cannot start Raft: {0}")]
    Raft(String),
}

/// A member of the group, or one that waits to become one.
pub struct Consensus {
    /// The group.
    pub raft: Raft,
    /// The state that it replicates.
    pub store: Store,
    /// This manager as a voter.
    pub(crate) voter: PreVoter,
    /// When it takes its next snapshot.
    course: Course,
    /// Set to end the calls of other managers that would last.
    pub(crate) closing: watch::Sender<bool>,
}

impl Consensus {
    /// Goes on from what the disk has.
    ///
    /// # Errors
    ///
    /// When the disk can't be read, or has the state of a newer program.
    pub async fn start<D: Disk>(
        me: RaftId,
        settings: openraft::Config,
        disk: DiskThread<D>,
        network: Network,
    ) -> Result<Self, ConsensusError> {
        let snapshots = SnapshotStore::new(disk.clone());
        let log = LogStore::open(disk).await.map_err(ConsensusError::Log)?.behind(snapshots.clone());
        let (written, saved_bytes) = (log.written(), snapshots.bytes());
        let (log, synced) = log.ahead_of_disk(me);
        let network = network.behind(synced.clone());
        let feed = Feed::default();
        let machine = StateMachine::open(snapshots, feed.clone()).await.map_err(ConsensusError::Snapshot)?;
        let machine = machine.behind(synced);
        let saved = feed.snapshot();
        check_state(&saved)?;
        let peer_levels = PeerLevels::new(&feed);
        let raft = Raft::new(me, Arc::new(settings), network.clone(), log, machine)
            .await
            .map_err(|error| ConsensusError::Raft(error.to_string()))?;
        let store = Store::new(feed, raft.clone());
        let voter = PreVoter::new(me, raft.clone(), network, peer_levels);
        let course = Course { level: level_of(&saved), written, saved: saved_bytes, log_bytes: LOG_BYTES };
        Ok(Self { raft, store, voter, course, closing: watch::Sender::new(false) })
    }

    /// Has a snapshot take the log's place as soon as that has so many bytes, where 64 MiB would be usual.
    #[must_use]
    pub fn with_log_bytes(mut self, bytes: u64) -> Self {
        self.course.log_bytes = bytes;
        self
    }

    /// What the other managers call.
    pub fn service(&self) -> RaftServer<RaftService> {
        RaftService::server(self.voter.clone(), self.store.clone(), self.closing.subscribe())
    }

    /// What this manager notices of the others. It wants to be told of their connections.
    pub fn signs(&self) -> FailureDetector {
        self.voter.signs.clone()
    }

    /// Stands for election whenever it is time to, until the group stops.
    pub fn elections(&self) -> impl Future<Output = ()> + Send + 'static {
        elections::run(self.voter.clone())
    }

    /// Takes snapshots whenever it is time to, until the group stops.
    pub fn snapshots(&self) -> impl Future<Output = ()> + Send + 'static {
        snapshots::run(self.raft.clone(), self.store.clone(), self.course.clone())
    }
}
