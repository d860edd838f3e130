//! Receiving openraft's messages from other managers.

use super::{
    Member, RaftId, entry_id,
    following::follow,
    network::MESSAGE_BYTES_MAX,
    older_program::{OlderProgram, check_entries},
    types::{TypeConfig, incarnation_of},
    vote_id,
};
use crate::{
    caller::{Caller, CallerKind, caller_of},
    consensus::{
        elections::{PreVoter, take_over},
        store::Store,
    },
};
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use manager_core::cluster::{
    fence::{self, Fenced},
    raft_watermark::RaftWatermark,
};
use openraft::{
    ServerState, Vote,
    raft::{AppendEntriesRequest, InstallSnapshotRequest, VoteRequest},
};
use proto::{
    model::NodeId,
    wire::{CanvassRequest, CanvassResponse, RaftMessage, TakeOverRequest, TakeOverResponse, raft_server},
};
use serde::{Serialize, de::DeserializeOwned};
use std::sync::{Arc, Once};
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};
use tracing::{debug, error, info};

/// Hands the messages of other managers to openraft.
#[derive(Clone)]
pub struct RaftService {
    voter: PreVoter,
    store: Store,
    /// Whether the log has told that this program is too old.
    told: Arc<Once>,
    /// Whether the listener waits for calls to end.
    closing: watch::Receiver<bool>,
}

impl RaftService {
    /// The service for a listener.
    pub fn server(
        voter: PreVoter,
        store: Store,
        closing: watch::Receiver<bool>,
    ) -> raft_server::RaftServer<Self> {
        raft_server::RaftServer::new(Self { voter, store, told: Arc::new(Once::new()), closing })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }
}

#[proto::rpc_service]
impl raft_server::Raft for RaftService {
    async fn append(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        self.take_entries(caller_of(&request)?, request.into_inner()).await.map(Response::new)
    }

    type AppendEachStream = BoxStream<'static, Result<RaftMessage, Status>>;

    async fn append_each(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<Self::AppendEachStream>, Status> {
        let (caller, service) = (caller_of(&request)?, Arc::new(self.clone()));
        self.node_of(caller)?;
        let answers =
            request.into_inner().take_until(service.clone().end_of_call(caller)).and_then(move |message| {
                let service = service.clone();
                async move { service.take_entries(caller, message).await }
            });
        Ok(Response::new(answers.boxed()))
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let message: VoteRequest<RaftId> = self.read(caller_of(&request)?, request.into_inner()).await?;
        self.voter.inquire().await;
        if self.voter.owed().is_some_and(|owed| entry_id(message.last_log_id) < owed) {
            return Err(Status::unavailable(
                "vote rejected: the candidate lacks entries that this manager acknowledged and then lost",
            ));
        }
        let answered = self.voter.raft.vote(message).await;
        if answered.as_ref().is_ok_and(|answer| answer.vote_granted) {
            self.voter.signs.heard();
        }
        answer(&answered).map(Response::new)
    }

    async fn install_snapshot(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let message: InstallSnapshotRequest<TypeConfig> =
            self.read(caller_of(&request)?, request.into_inner()).await?;
        self.note(&message.vote);
        answer(&self.voter.raft.install_snapshot(message).await).map(Response::new)
    }

    async fn canvass(&self, request: Request<CanvassRequest>) -> Result<Response<CanvassResponse>, Status> {
        let node = self.node_of(caller_of(&request)?)?;
        let mut request = request.into_inner();
        self.check_level(request.feature_level)?;
        self.check(node, Some(request.from))?;
        self.voter.hear(std::mem::take(&mut request.promises)).await;
        // Whoever hears no leader asks, as one does that has moved and is called at its old address.
        if pki::transport::check_addr(&request.addr).is_ok()
            && self.voter.network.addresses.found(request.from, Member { node, addr: request.addr.clone() })
        {
            info!(%node, addr = request.addr, "a manager reported a new address");
        }
        Ok(Response::new(self.voter.answer(&request)))
    }

    async fn take_over(
        &self,
        request: Request<TakeOverRequest>,
    ) -> Result<Response<TakeOverResponse>, Status> {
        let node = self.node_of(caller_of(&request)?)?;
        let from = request.into_inner().from;
        self.check(node, Some(from))?;
        if self.voter.raft.server_metrics().borrow().current_leader != Some(from) {
            return Err(Status::failed_precondition("only the leader can transfer leadership"));
        }
        // It goes on though the old leader, whose lead ends in the middle of it, waits for it no more.
        let voter = self.voter.clone();
        let taken = tokio::spawn(async move { take_over(&voter).await });
        Ok(Response::new(TakeOverResponse { leads: taken.await.unwrap_or(false) }))
    }
}

impl RaftService {
    /// Waits until a lasting call is to end: it would keep the listener and the database of a manager that stops, and one who is
    /// removed could hold it for ever by saying nothing.
    async fn end_of_call(self: Arc<Self>, caller: Caller) {
        let (mut metrics, mut closing) = (self.voter.raft.server_metrics(), self.closing.clone());
        let mut changes = self.store.cluster_changes();
        let removed = async { while self.node_of(caller).is_ok() && changes.changed().await.is_ok() {} };
        // In a fixed order, as simulations replay their histories.
        tokio::select! {
            biased;
            _ = metrics.wait_for(|it| it.state == ServerState::Shutdown) => {}
            _ = closing.wait_for(|is_closing| *is_closing) => {}
            () = removed => {}
        }
    }

    /// Answers entries or a heartbeat. Each message of a call is checked as if it were the only one: who calls may have been removed since.
    async fn take_entries(&self, caller: Caller, message: RaftMessage) -> Result<RaftMessage, Status> {
        let message: AppendEntriesRequest<TypeConfig> = self.read(caller, message).await?;
        self.note_promise(&message);
        check_entries(&message.entries).map_err(|older| self.too_old(older))?;
        self.note(&message.vote);
        answer(&follow(&self.voter.raft, message).await)
    }

    /// Reads a message, if who sent it may speak for the manager that it speaks for.
    async fn read<T: DeserializeOwned + Spoken>(
        &self,
        caller: Caller,
        message: RaftMessage,
    ) -> Result<T, Status> {
        let node = self.node_of(caller)?;
        let RaftMessage { payload, to, promises, feature_level } = message;
        self.check_level(feature_level)?;
        if to != 0 && to != self.voter.me {
            // What the former one had acknowledged this one may not have: the leader would take that for a broken promise.
            return Err(Status::unavailable("the manager at this address now has a different Raft ID"));
        }
        let message: T = rmp_serde::from_slice(&payload).map_err(|error| {
            self.told.call_once(|| {
                error!(
                    "this manager cannot decode Raft messages and may be running an older version: {error}"
                )
            });
            // openraft pauses then, and would send it again at once after any other answer.
            Status::unavailable(format!("cannot decode a Raft message: {error}"))
        })?;
        self.check(node, message.speaker())?;
        // Before openraft goes by what this manager has.
        self.voter.hear(promises).await;
        Ok(message)
    }

    /// The node that calls, if its certificate still makes it a manager.
    fn node_of(&self, caller: Caller) -> Result<NodeId, Status> {
        let CallerKind::Node { node, issued, .. } = caller.kind else {
            return Err(Status::unauthenticated("this call is for nodes only"));
        };
        fence::check_certificate(&self.store.latest(), node, issued).map_err(refused)?;
        Ok(node)
    }

    /// Checks that a node may send RPCs as this member, and records that the member is running.
    fn check(&self, node: NodeId, speaker: Option<RaftId>) -> Result<(), Status> {
        if speaker == Some(0) {
            return Err(Status::invalid_argument("the message has no sender Raft ID"));
        }
        let incarnation = speaker.and_then(|id| incarnation_of(node, id));
        fence::check(&self.store.latest(), node, incarnation).map_err(refused)?;
        if let Some(id) = speaker.filter(|_| incarnation.is_some()) {
            self.voter.network.incoming.answered(id);
        }
        Ok(())
    }

    /// Rejects an outdated manager. openraft pauses only after `Unavailable`.
    fn check_level(&self, level: u32) -> Result<(), Status> {
        self.voter.peer_levels.check(level).map_err(|outdated| Status::unavailable(outdated.to_string()))
    }

    /// Rejects entries that need a newer binary, and logs that once.
    fn too_old(&self, older: OlderProgram) -> Status {
        self.told.call_once(|| error!("this manager cannot replicate the Raft log: {older}"));
        Status::unavailable(older.to_string())
    }

    /// Notes what the leader itself is bound to: it tells only of entries that are on its own disk. One that is about to stand has
    /// not voted yet.
    fn note_promise(&self, message: &AppendEntriesRequest<TypeConfig>) {
        if let Some(leader) = message.speaker().filter(|_| message.vote.is_committed()) {
            let promise =
                RaftWatermark { vote: vote_id(&message.vote), log: entry_id(message.leader_commit) };
            self.voter.network.promises.note(leader, promise);
        }
    }

    /// Notes that the leader is heard, when its message comes: it is not to blame for this manager's disk. One that was
    /// replaced without knowing does not count.
    fn note(&self, vote: &Vote<RaftId>) {
        if *vote >= self.voter.raft.server_metrics().borrow().vote {
            self.voter.signs.heard();
        }
    }
}

fn refused(fenced: Fenced) -> Status {
    debug!(%fenced, "Raft message rejected");
    Status::permission_denied(fenced.to_string())
}

/// A message of one member.
trait Spoken {
    /// The number of who leads, or wants to.
    fn speaker(&self) -> Option<RaftId>;
}

impl Spoken for AppendEntriesRequest<TypeConfig> {
    fn speaker(&self) -> Option<RaftId> {
        self.vote.leader_id().voted_for()
    }
}

impl Spoken for VoteRequest<RaftId> {
    fn speaker(&self) -> Option<RaftId> {
        self.vote.leader_id().voted_for()
    }
}

impl Spoken for InstallSnapshotRequest<TypeConfig> {
    fn speaker(&self) -> Option<RaftId> {
        self.vote.leader_id().voted_for()
    }
}

fn answer<T: Serialize, E: Serialize>(result: &Result<T, E>) -> Result<RaftMessage, Status> {
    let payload = rmp_serde::to_vec_named(result)
        .map_err(|error| Status::internal(format!("cannot encode a Raft response: {error}")))?;
    Ok(RaftMessage { payload, ..RaftMessage::default() })
}
