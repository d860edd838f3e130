//! Single entry point to the replicated state: read a snapshot, watch it, propose changes.

mod entry_size;
mod group_commit;
mod read_index;

use crate::consensus::author::Author;
use crate::consensus::raft::{Batch, Changes, Entry, Feed, Member, Raft, RaftId, Step, Written};
use entry_size::Part;
use futures::future::BoxFuture;
use manager_core::{
    authz::Denied,
    cluster::features,
    state::{Refusal, State, Transaction},
};
use openraft::{
    CommittedLeaderId, RaftMetrics, ServerState,
    error::{ClientWriteError, RaftError},
    metrics::RaftServerMetrics,
};
use read_index::ReadIndex;
use std::{sync::Arc, time::Duration};
use storage::sabotage::Sabotage;
use tokio::{
    sync::{Mutex, OwnedMutexGuard, broadcast, mpsc, oneshot, watch},
    time::{Instant, sleep},
};
use tracing::warn;

/// Size of a log entry, as it is written, from which on nothing more is put into it: entries have to reach the other
/// managers between two heartbeats, or nearly so.
const ENTRY_BYTES: usize = 1 << 20;
/// The largest transaction: several of the largest contents of configs.
const TRANSACTION_BYTES_MAX: usize = 8 << 20;
/// Proposals that may wait; further callers wait for room.
const PROPOSALS_WAITING: usize = 1_024;
/// How long a proposal may take. Without a quorum it would take for ever.
const PROPOSAL_TIME_MAX: Duration = Duration::from_secs(10);

/// Says why a change was not made.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// The state did not allow it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Whoever asks for it may not make it.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// Another manager leads.
    #[error("this manager is no longer the leader")]
    NotLeader,
    /// It may or may not be made later.
    #[error(
        "the change was not confirmed by a quorum of managers in time; it may still be applied: check \
         before trying again"
    )]
    Unconfirmed,
    /// Nobody could send it to the other managers in time.
    #[error(
        "the change is too large: {} KiB exceeds the limit of {} KiB; split it into several steps",
        bytes / 1024,
        TRANSACTION_BYTES_MAX / 1024
    )]
    TooLarge {
        /// Its size.
        bytes: usize,
    },
    /// The log can't be written.
    #[error("cannot write this manager's Raft log: {0}")]
    Storage(String),
}

/// A manager's view of the replicated state, and its way to change it. Clones share it.
#[derive(Clone)]
pub struct Store {
    feed: Feed,
    raft: Raft,
    proposals: mpsc::Sender<Proposal>,
    barrier: ReadIndex,
    /// In whose name changes are made; `None` for the cluster's own.
    author: Option<Arc<Author>>,
    /// Held while an entry is written.
    writing: Arc<Mutex<()>>,
}

struct Proposal {
    part: Part,
    answer: oneshot::Sender<Result<u64, ProposeError>>,
}

impl Store {
    /// The store over a running consensus group. The task that writes proposals ends with the last clone.
    pub fn new(feed: Feed, raft: Raft) -> Self {
        let (proposals, waiting) = mpsc::channel(PROPOSALS_WAITING);
        let writing: Arc<Mutex<()>> = Arc::default();
        tokio::spawn(write_proposals(raft.clone(), waiting, writing.clone()));
        let barrier = ReadIndex::new(raft.clone());
        Self { feed, raft, proposals, barrier, author: None, writing }
    }

    /// The same in somebody's name: changes that they may not make are refused, the others are written down as theirs.
    pub fn by(&self, author: Arc<Author>) -> Self {
        Self { author: Some(author), ..self.clone() }
    }

    /// In whose name changes are made.
    pub fn author(&self) -> Option<&Author> {
        self.author.as_deref()
    }

    /// Has all proposals wait until the guard is dropped, once the entry under way is written.
    pub async fn hold_proposals(&self) -> OwnedMutexGuard<()> {
        self.writing.clone().lock_owned().await
    }

    /// The state as this manager knows it.
    pub fn snapshot(&self) -> State {
        self.feed.snapshot()
    }

    /// The same for who only looks at it, at less cost.
    pub fn latest(&self) -> Arc<State> {
        self.feed.latest()
    }

    /// The state now and whenever it changes.
    pub fn watch(&self) -> watch::Receiver<State> {
        self.feed.watch()
    }

    /// Told whenever the cluster's settings, its nodes or the managers' group may have changed, which is seldom: for who has to do
    /// with nothing else.
    pub fn cluster_changes(&self) -> watch::Receiver<()> {
        self.feed.cluster_changes()
    }

    /// Returns a receiver that is notified when an input of the sites or their certificates may have changed.
    pub fn site_changes(&self) -> watch::Receiver<()> {
        self.feed.site_changes()
    }

    /// What changes from now on.
    pub fn changes(&self) -> broadcast::Receiver<Changes> {
        self.feed.changes()
    }

    /// The same with the state after each change, for who follows soon.
    pub fn steps(&self) -> broadcast::Receiver<Step> {
        self.feed.steps()
    }

    /// The state with every change that was acknowledged before the call. Only the leader has it.
    pub async fn current(&self) -> Result<State, ProposeError> {
        if Sabotage::StaleReads.is_on() {
            return Ok(self.snapshot());
        }
        self.settle().await?;
        let passed = tokio::time::timeout(PROPOSAL_TIME_MAX, self.barrier.pass()).await;
        passed.unwrap_or(Err(ProposeError::Unconfirmed))?;
        self.migrate().await?;
        Ok(self.snapshot())
    }

    /// Waits until this leadership has applied all that earlier ones acknowledged. In the log that comes before its own first
    /// entry, which openraft writes as soon as a manager leads.
    ///
    /// [`Self::current`] waits for that here, because openraft would still wait when the entry has been lost with the lead.
    pub async fn settle(&self) -> Result<(), ProposeError> {
        let (lead, mut metrics) = (self.raft.server_metrics(), self.raft.metrics());
        // These say a moment before the others that a manager leads.
        let present = || {
            let lead = lead.borrow();
            let id = CommittedLeaderId::new(lead.vote.leader_id().term, lead.id);
            (lead.state == ServerState::Leader).then_some(id)
        };
        let is_decided = |metrics: &RaftMetrics<RaftId, Member>| {
            let applied = metrics.last_applied.map(|id| id.leader_id);
            present().is_none_or(|lead| applied == Some(lead))
        };
        match tokio::time::timeout(PROPOSAL_TIME_MAX, metrics.wait_for(is_decided)).await {
            Ok(Ok(_)) if present().is_some() => Ok(()),
            Ok(Ok(_)) => Err(ProposeError::NotLeader),
            Ok(Err(_)) => Err(ProposeError::Storage("the manager is stopping".to_owned())),
            Err(_) => Err(ProposeError::Unconfirmed),
        }
    }

    /// Makes changes, all or none; answers with the state's version after them once a majority of
    /// the managers has them on disk.
    pub fn propose(&self, transaction: Transaction) -> BoxFuture<'_, Result<u64, ProposeError>> {
        self.propose_all(vec![transaction])
    }

    /// Makes several transactions in order, up to the first that is refused. Many of them go into several entries, so
    /// that others' changes find their way in between.
    pub fn propose_all(&self, batch: Batch) -> BoxFuture<'_, Result<u64, ProposeError>> {
        Box::pin(self.propose_parts(batch))
    }

    /// Commits the migration of an older release's state, if one is due. No rule may decide on that state, or write to it.
    async fn migrate(&self) -> Result<(), ProposeError> {
        while let Some(migration) = features::migration(&self.latest()) {
            for part in entry_size::parted([Written::new(migration)].into_iter(), ENTRY_BYTES) {
                match self.propose_part(part).await {
                    // Another caller may have been first.
                    Ok(_) | Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    async fn propose_parts(&self, batch: Batch) -> Result<u64, ProposeError> {
        self.migrate().await?;
        let state = self.latest();
        let batch = match &self.author {
            Some(author) if !batch.is_empty() => author.sign(&state, batch)?,
            _ => batch,
        };
        // Thousands may wait here, each of which would keep a state of its own in memory.
        drop(state);
        let written = batch.into_iter().map(|it| Written::new(it.in_brief(&self.latest())));
        let mut version = None;
        for part in entry_size::parted(written, ENTRY_BYTES) {
            version = Some(self.propose_part(part).await?);
        }
        match version {
            Some(version) => Ok(version),
            // Once it is applied, all that was proposed before is.
            None => self.propose_part(Part::default()).await,
        }
    }

    async fn propose_part(&self, part: Part) -> Result<u64, ProposeError> {
        if part.bytes > TRANSACTION_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes: part.bytes });
        }
        let (answer, answered) = oneshot::channel();
        let stopping = || ProposeError::Storage("the manager is stopping".to_owned());
        self.proposals.send(Proposal { part, answer }).await.map_err(|_| stopping())?;
        match tokio::time::timeout(PROPOSAL_TIME_MAX, answered).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(stopping()),
            Err(_) => Err(ProposeError::Unconfirmed),
        }
    }
}

/// Writes proposals to the log. While one entry is on its way to the disks, the proposals that come
/// are gathered and go into the next entry together: one sync serves them all.
async fn write_proposals(raft: Raft, mut waiting: mpsc::Receiver<Proposal>, writing: Arc<Mutex<()>>) {
    let mut proposals = Vec::new();
    while let Some(first) = waiting.recv().await {
        // Whoever asked has given up, or leads no more: made now, it would surprise them.
        if first.answer.is_closed() {
            continue;
        }
        let guard = writing.lock().await;
        let begun = Instant::now();
        let mut bytes = first.part.bytes;
        proposals.push(first);
        while bytes < ENTRY_BYTES {
            let Ok(next) = waiting.try_recv() else { break };
            if !next.answer.is_closed() {
                bytes += next.part.bytes;
                proposals.push(next);
            }
        }
        write(&raft, std::mem::take(&mut proposals)).await;
        drop(guard);
        let pause = group_commit::pause(begun.elapsed(), waiting.len());
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
}

async fn write(raft: &Raft, proposals: Vec<Proposal>) {
    let (batches, answers): (Vec<_>, Vec<_>) =
        proposals.into_iter().map(|proposal| (proposal.part.batch, proposal.answer)).unzip();
    let written = tokio::select! {
        written = raft.client_write(Entry { batches: Arc::new(batches) }) => written.map_err(refusal),
        // If the others' snapshot has taken the entry's place, openraft never says what became of it.
        () = has_lost_lead(raft) => Err(ProposeError::Unconfirmed),
    };
    match written {
        Ok(response) => {
            for (answer, result) in answers.into_iter().zip(response.data) {
                // Whoever asked may have given up waiting.
                let _ = answer.send(result.map_err(ProposeError::Refused));
            }
        }
        Err(error) => {
            for answer in answers {
                let _ = answer.send(Err(error.clone()));
            }
        }
    }
}

/// Returns when the present lead has been over for so long that nobody waits for its changes any more.
async fn has_lost_lead(raft: &Raft) {
    let mut metrics = raft.server_metrics();
    let term = metrics.borrow().vote.leader_id().term;
    let is_over = |metrics: &RaftServerMetrics<RaftId, Member>| {
        metrics.state != ServerState::Leader || metrics.vote.leader_id().term != term
    };
    // An error means that the group has stopped, which who writes is told.
    if metrics.wait_for(is_over).await.is_err() {
        return std::future::pending().await;
    }
    tokio::time::sleep(PROPOSAL_TIME_MAX).await;
}

type WriteError = RaftError<RaftId, ClientWriteError<RaftId, Member>>;

fn refusal(error: WriteError) -> ProposeError {
    match error {
        RaftError::APIError(_) => ProposeError::NotLeader,
        RaftError::Fatal(fatal) => {
            warn!(error = %fatal, "Raft has stopped on this manager");
            ProposeError::Storage(format!(
                "{fatal}; check its disk and its daemon log. The other managers may still apply the change"
            ))
        }
    }
}
