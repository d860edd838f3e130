//! Sending openraft's messages to other managers.

use super::{
    AddressBook, Contacts, Dial, Latencies, MEASUREMENT_TIMEOUT, Member, Promises, RaftId, TypeConfig,
    append_stream::{AppendStream, within},
    appending::{AppendResult, Appending},
    commit_notice::CommitNotice,
    entry_id,
    snapshot_resume::{SnapshotProgress, Taken},
    vote_id,
};
use manager_core::cluster::raft_watermark::{EntryId, RaftWatermark};
use manager_store::raft::Synced;
use openraft::{
    LogId, RPCTypes, Vote,
    error::{NetworkError, RPCError, RaftError, RemoteError, Timeout, Unreachable},
    network::{RPCOption, RaftNetwork, RaftNetworkFactory},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
        VoteRequest, VoteResponse,
    },
};
use pki::transport::DialError;
use proto::{
    feature_level::FEATURE_LEVEL,
    wire::{RaftMessage, raft_client::RaftClient},
};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use storage::sabotage::Sabotage;
use tokio::time::{Instant, timeout};
use tonic::{Status, transport::Channel};

/// The largest message between managers, in bytes.
pub(super) const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// How long the others' news of what is committed waits for this manager's disk. They hear from it at every heartbeat.
const SYNC_TIME_MAX: Duration = Duration::from_millis(20);

/// How long entries may take to another manager's disk. openraft itself waits for a third of a second (see `appending`).
const ENTRIES_TIME_MAX: Duration = Duration::from_secs(10);

/// Makes connections to other managers. Clones share them: openraft asks for a new client at every
/// linearizable read, which must not cost a handshake each.
#[derive(Clone)]
pub struct Network {
    /// The way to them.
    pub dial: Arc<dyn Dial>,
    /// Where they are.
    pub addresses: AddressBook,
    /// When they last answered.
    pub contacts: Contacts,
    /// When they last sent an RPC to this manager.
    pub incoming: Contacts,
    /// Their round-trip times.
    pub latencies: Latencies,
    /// What they have promised.
    pub promises: Promises,
    /// How far this manager's own log is on its disk.
    synced: Option<Synced<TypeConfig>>,
    /// The connections that are open.
    open: Arc<Mutex<BTreeMap<RaftId, Open>>>,
    /// What the others have of the snapshots that this manager sends them.
    pieces: SnapshotProgress,
}

/// An address, and the connection to it.
type Open = (String, RaftClient<Channel>);

impl Network {
    /// A network of managers that are found by this book.
    pub fn new(dial: impl Dial, addresses: AddressBook) -> Self {
        Self {
            dial: Arc::new(dial),
            addresses,
            contacts: Contacts::default(),
            incoming: Contacts::default(),
            latencies: Latencies::default(),
            promises: Promises::default(),
            synced: None,
            open: Arc::default(),
            pieces: SnapshotProgress::default(),
        }
    }

    /// The same for a leader whose log may be behind on its own disk.
    pub fn behind(self, synced: Synced<TypeConfig>) -> Self {
        Self { synced: Some(synced), ..self }
    }

    /// The end of this manager's own log on its disk; `None` if that is not known, as when the disk fails.
    pub fn on_disk(&self) -> Option<EntryId> {
        self.synced.as_ref()?.last().ok().map(entry_id)
    }

    /// A client of another manager, over the one connection that there is to it. `member` is as the membership names it,
    /// for when the address book does not.
    pub fn client(&self, target: RaftId, member: &Member) -> Result<RaftClient<Channel>, DialError> {
        let member = self.addresses.find(target).unwrap_or_else(|| member.clone());
        // Nothing that panics is done under the lock.
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((addr, client)) = open.get(&target)
            && *addr == member.addr
        {
            return Ok(client.clone());
        }
        let client = RaftClient::new(self.dial.channel(&member)?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        open.insert(target, (member.addr, client.clone()));
        Ok(client)
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: RaftId, member: &Member) -> Connection {
        let way = PeerChannel {
            network: self.clone(),
            target,
            member: member.clone(),
            line: AppendStream::default(),
        };
        Connection { way, appending: Appending::default(), news: CommitNotice::default() }
    }
}

/// What openraft sends to one manager.
pub struct Connection {
    way: PeerChannel,
    appending: Appending,
    news: CommitNotice,
}

/// A way to one manager; its connection is opened again when its address changes.
#[derive(Clone)]
struct PeerChannel {
    network: Network,
    target: RaftId,
    member: Member,
    line: AppendStream,
}

/// Why a message to another manager has no answer.
pub(super) type Failure<E> = RPCError<RaftId, Member, E>;

impl PeerChannel {
    async fn call<Q, A, E, F>(
        &self,
        request: &Q,
        send: impl FnOnce(RaftClient<Channel>, RaftMessage) -> F,
    ) -> Result<A, Failure<E>>
    where
        Q: Serialize,
        A: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
        F: Future<Output = Result<RaftMessage, Status>>,
    {
        let payload =
            rmp_serde::to_vec_named(request).map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        let message = RaftMessage {
            payload,
            to: self.target,
            promises: self.network.promises.told(),
            feature_level: FEATURE_LEVEL,
        };
        let client = self.network.client(self.target, &self.member);
        let client = client.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))?;
        let sent = Instant::now();
        let answer = send(client, message).await.map_err(|status| match status.code() {
            // openraft pauses before it tries such a member again.
            tonic::Code::Unavailable => RPCError::Unreachable(Unreachable::new(&status)),
            _ => RPCError::Network(NetworkError::new(&status)),
        })?;
        self.network.contacts.answered(self.target);
        self.network.latencies.record(self.target, sent);
        let result: Result<A, E> = rmp_serde::from_slice(&answer.payload)
            .map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        result.map_err(|error| RPCError::RemoteError(RemoteError::new(self.target, error)))
    }
}

impl PeerChannel {
    /// What another manager may be told to be committed, as far as this one's disk is by then.
    async fn committed(&self, committed: Option<LogId<RaftId>>, longest: Duration) -> Option<LogId<RaftId>> {
        match self.network.synced.as_ref().filter(|_| !Sabotage::EarlyCommits.is_on()) {
            Some(synced) => synced.told(committed, longest).await,
            None => committed,
        }
    }

    async fn append(self, mut request: AppendEntriesRequest<TypeConfig>, time_max: Duration) -> AppendResult {
        // Entries are not to wait: the others write them at the same time.
        let longest = if request.entries.is_empty() { SYNC_TIME_MAX } else { Duration::ZERO };
        request.leader_commit = self.committed(request.leader_commit, longest).await;
        self.call(&request, |client, message| self.line.append(client, message, time_max)).await
    }
}

impl PeerChannel {
    /// Returns openraft's timeout, extended for this peer's latency.
    fn timeout(&self, option: &RPCOption) -> Duration {
        self.network.latencies.extend_for(self.target, option.hard_ttl())
    }

    fn timed_out<E: std::error::Error>(
        &self,
        action: RPCTypes,
        vote: &Vote<RaftId>,
        timeout: Duration,
    ) -> Failure<E> {
        RPCError::Timeout(Timeout { action, id: vote.leader_id().node_id, target: self.target, timeout })
    }

    /// Sends an append without entries. After the timeout it continues in the background, to measure a link that has slowed.
    async fn heartbeat(&self, request: AppendEntriesRequest<TypeConfig>, limit: Duration) -> AppendResult {
        let vote = request.vote;
        let mut sending = Box::pin(self.clone().append(request, MEASUREMENT_TIMEOUT));
        if let Ok(result) = timeout(limit, &mut sending).await {
            return result;
        }
        tokio::spawn(sending);
        Err(self.timed_out(RPCTypes::AppendEntries, &vote, limit))
    }
}

impl RaftNetwork<TypeConfig> for Connection {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<RaftId>, Failure<RaftError<RaftId>>> {
        let (way, limit) = (self.way.clone(), self.way.timeout(&option));
        if self.news.can_wait(&request) {
            // A failure shows at the next heartbeat.
            self.news.put_off(request.leader_commit, async move { drop(way.append(request, limit).await) });
            return Ok(AppendEntriesResponse::Success);
        }
        if !request.entries.is_empty() {
            self.news.told(self.way.committed(request.leader_commit, Duration::ZERO).await);
        }
        let (vote, sent) = (request.vote, Instant::now());
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let answer = if request.entries.is_empty() {
            way.heartbeat(request, limit).await?
        } else {
            let sending = self.appending.send(request, |request| way.append(request, ENTRIES_TIME_MAX));
            let outcome = timeout(limit, sending).await;
            outcome.map_err(|_| self.way.timed_out(RPCTypes::AppendEntries, &vote, limit))??
        };
        let acknowledged = match &answer {
            AppendEntriesResponse::Success => last,
            AppendEntriesResponse::PartialSuccess(last) => *last,
            AppendEntriesResponse::Conflict | AppendEntriesResponse::HigherVote(_) => return Ok(answer),
        };
        self.news.heard(vote, acknowledged, sent);
        let promise = RaftWatermark { vote: vote_id(&vote), log: entry_id(acknowledged) };
        self.way.network.promises.note(self.way.target, promise);
        Ok(answer)
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Taken {
        let (pieces, target) = (&self.way.network.pieces, self.way.target);
        if pieces.has(target, &request) {
            return Ok(InstallSnapshotResponse { vote: request.vote });
        }
        let taken: Taken = self
            .way
            .call(&request, |mut client, message| async move {
                Ok(client.install_snapshot(within(option.hard_ttl(), message)).await?.into_inner())
            })
            .await;
        pieces.note(target, &request, &taken);
        taken
    }

    async fn vote(
        &mut self,
        request: VoteRequest<RaftId>,
        option: RPCOption,
    ) -> Result<VoteResponse<RaftId>, Failure<RaftError<RaftId>>> {
        let limit = self.way.timeout(&option);
        let voting = self.way.call(&request, |mut client, message| async move {
            Ok(client.vote(within(limit, message)).await?.into_inner())
        });
        let answer: VoteResponse<RaftId> = timeout(limit, voting)
            .await
            .map_err(|_| self.way.timed_out(RPCTypes::Vote, &request.vote, limit))??;
        if answer.vote_granted {
            // The end of its log may yet be replaced.
            let promise = RaftWatermark { vote: vote_id(&request.vote), log: EntryId::default() };
            self.way.network.promises.note(self.way.target, promise);
        }
        Ok(answer)
    }
}
