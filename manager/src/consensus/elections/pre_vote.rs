//! Raft pre-vote, which openraft 0.9 lacks: the queries that managers exchange before one campaigns.

use super::{FailureDetector, failure_detector::LeaderProbe, rollback_guard::RollbackGuard};
use crate::consensus::{
    raft::PeerLevels,
    raft::{MEASUREMENT_TIMEOUT, Member, Network, Raft, RaftId, entry_id},
};
use futures::{StreamExt, stream::FuturesUnordered};
use manager_core::cluster::{
    elections::{Leader, is_majority, would_vote},
    raft_watermark::EntryId,
};
use openraft::ServerState;
use proto::{
    feature_level::FEATURE_LEVEL,
    model::NodeId,
    wire::{CanvassRequest, CanvassResponse, raft_client::RaftClient},
};
use std::{
    collections::BTreeSet,
    error::Error,
    io,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, interval, sleep, timeout};
use tonic::{Code, Status};
use tracing::warn;

/// A leader whose disk stalls for so long should be replaced.
const STUCK_TIME: Duration = Duration::from_secs(2);
/// A leader whom the others don't answer for so long should be replaced. Large changes on slow links take less.
const ANSWERED_TIME: Duration = Duration::from_secs(15);
/// A disk that stalls for so long is worth a line in the log.
const LATE: Duration = Duration::from_millis(500);
/// How long the others may take to say whom they would vote for.
pub(super) const CANVASS_TIME_MAX: Duration = Duration::from_millis(500);
/// How long they may take to say anything.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// Between two questions to a leader that has not answered the first. On a link that is full, an answer that is lost is sent
/// again much sooner if another one comes after it.
const ASK_PERIOD: Duration = Duration::from_millis(100);
/// Before a leader is asked again with which a connection has just ended.
const ASK_PAUSE: Duration = Duration::from_millis(20);

/// A manager as a voter. Clones share what it has heard.
#[derive(Clone)]
pub struct PreVoter {
    /// Its number in the group.
    pub me: RaftId,
    /// The group.
    pub raft: Raft,
    /// The way to the others.
    pub network: Network,
    /// When it has heard a leader.
    pub signs: FailureDetector,
    /// Set while it leads and should not.
    pub resigns: Arc<AtomicBool>,
    /// Since when openraft owes an answer.
    asked: Arc<Mutex<Option<Instant>>>,
    /// What it has forgotten.
    pub(super) memory: RollbackGuard,
    /// The check of other managers' versions.
    pub(crate) peer_levels: PeerLevels,
}

/// What another manager answers.
pub(super) enum PreVoteResponse {
    /// That it leads.
    Leads,
    /// Whether it would vote for this one.
    Would(bool),
    /// Nothing, as its process does not run.
    Gone,
    /// Nothing.
    Silent,
}

/// The managers who vote; two groups while one takes the other's place.
pub(super) type Groups = Vec<BTreeSet<RaftId>>;

impl PreVoter {
    /// A member of this group.
    pub fn new(me: RaftId, raft: Raft, network: Network, peer_levels: PeerLevels) -> Self {
        Self {
            me,
            raft,
            network,
            signs: FailureDetector::default(),
            resigns: Arc::default(),
            asked: Arc::default(),
            memory: RollbackGuard::default(),
            peer_levels,
        }
    }

    /// What this manager answers to one that may stand for election.
    pub fn answer(&self, request: &CanvassRequest) -> CanvassResponse {
        let CanvassRequest { last_term, last_leader, last_index, .. } = *request;
        let leads = self.leads();
        let theirs = (last_term, last_leader, last_index);
        CanvassResponse {
            feature_level: FEATURE_LEVEL,
            leads,
            would_vote: !leads
                && would_vote(
                    self.leader(),
                    self.signs.silence(),
                    &self.last().max(self.owed().unwrap_or_default()),
                    &theirs,
                ),
            is_member: self.groups().iter().any(|group| group.contains(&request.from)),
            promises: self.network.promises.told(),
        }
    }

    /// What this manager knows of the leader.
    pub(super) fn leader(&self) -> Leader {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        let Some(id) = metrics.current_leader else { return Leader::Unknown };
        // One that is no member any more is nobody's node.
        let member = metrics.membership_config.membership().get_node(&id);
        self.signs.of_leader(member.map_or(NodeId::from_bits(0), |member| member.node))
    }

    /// Whether this manager leads and can go on doing so.
    fn leads(&self) -> bool {
        let is_leader = self.raft.server_metrics().borrow().state == ServerState::Leader;
        is_leader && !self.resigns.load(Ordering::Relaxed) && !self.is_stuck() && self.has_affinities()
    }

    /// Whether a majority answers this manager. One that was started just now has not asked them yet.
    fn has_affinities(&self) -> bool {
        let answers = |id: &RaftId| *id == self.me || self.network.contacts.within(*id, ANSWERED_TIME);
        let groups = self.groups();
        let answering: BTreeSet<RaftId> = groups.iter().flatten().copied().filter(answers).collect();
        is_majority(&groups, &answering) || self.signs.silence() < ANSWERED_TIME
    }

    /// Whether openraft has not got on for long. It waits for the disk, and says nothing to anybody meanwhile.
    fn is_stuck(&self) -> bool {
        let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(since) = *asked {
            return since.elapsed() >= STUCK_TIME;
        }
        *asked = Some(Instant::now());
        let (raft, asked) = (self.raft.clone(), self.asked.clone());
        tokio::spawn(async move {
            // An error means that the group has stopped, and then it does not lead either.
            let _ = raft.with_raft_state(|_| ()).await;
            let since = asked.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(late) = since.map(|since| since.elapsed()).filter(|late| *late >= LATE) {
                warn!(?late, "Raft log write stalled; this manager's disk or CPU is overloaded");
            }
        });
        false
    }

    /// The last entry of the log, in the order that openraft compares them.
    pub(super) fn last(&self) -> EntryId {
        let metrics = self.raft.data_metrics();
        let last = metrics.borrow().last_log;
        entry_id(last)
    }

    pub(super) fn groups(&self) -> Groups {
        self.raft.server_metrics().borrow().membership_config.membership().get_joint_config().clone()
    }

    /// The other voters.
    pub(crate) fn others(&self) -> Vec<(RaftId, Member)> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        let membership = metrics.membership_config.membership();
        let others = membership.voter_ids().filter(|&id| id != self.me);
        others.filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect()
    }

    fn question(&self) -> CanvassRequest {
        let (last_term, last_leader, last_index) = self.last();
        let addr = self.network.addresses.own().to_owned();
        let promises = self.network.promises.told();
        CanvassRequest {
            from: self.me,
            last_term,
            last_leader,
            last_index,
            addr,
            promises,
            feature_level: FEATURE_LEVEL,
        }
    }

    /// Looks for another member at an address. If it is there, both know from then on where the other one is.
    pub async fn look_for(&self, id: RaftId, member: Member) -> bool {
        let Ok(channel) = self.network.dial.channel(&member) else { return false };
        let asked = timeout(ANSWER_TIME_MAX, RaftClient::new(channel).canvass(self.question())).await;
        let is_there = matches!(asked, Ok(Ok(_)));
        if is_there {
            self.network.addresses.found(id, member);
        }
        is_there
    }

    /// Extends the timeout of an RPC for the latency of the other managers.
    pub(super) fn extend(&self, timeout: Duration) -> Duration {
        self.network.latencies.extend(timeout)
    }

    /// Sends a pre-vote. The RPC outlives this call, so that a response after the caller's timeout still measures the link.
    pub(super) async fn ask(&self, id: RaftId, member: &Member) -> PreVoteResponse {
        let Ok(mut client) = self.network.client(id, member) else { return PreVoteResponse::Silent };
        let (question, latencies, sent) = (self.question(), self.network.latencies.clone(), Instant::now());
        let rpc = async move { client.canvass(question).await.inspect(|_| latencies.record(id, sent)) };
        let Ok(Ok(result)) = tokio::spawn(timeout(MEASUREMENT_TIMEOUT, rpc)).await else {
            return PreVoteResponse::Silent;
        };
        match result.map(tonic::Response::into_inner) {
            Ok(answer) if self.peer_levels.check(answer.feature_level).is_err() => PreVoteResponse::Silent,
            Ok(answer) => {
                self.network.promises.hear(answer.promises);
                if answer.leads { PreVoteResponse::Leads } else { PreVoteResponse::Would(answer.would_vote) }
            }
            Err(status) if is_refused(&status) => PreVoteResponse::Gone,
            Err(_) => PreVoteResponse::Silent,
        }
    }

    /// Returns the nodes of the other voters that respond now.
    pub(crate) async fn responding(&self) -> BTreeSet<NodeId> {
        let mut responses = Vec::new();
        for (id, member) in self.others() {
            responses.push(async move {
                let response = timeout(self.extend(ANSWER_TIME_MAX), self.ask(id, &member)).await;
                matches!(response, Ok(PreVoteResponse::Leads | PreVoteResponse::Would(_)))
                    .then_some(member.node)
            });
        }
        futures::future::join_all(responses).await.into_iter().flatten().collect()
    }

    /// Whether the leader says that this manager is no member any more; `false` also if it says nothing.
    pub async fn is_let_go(&self) -> bool {
        let leader = self.raft.server_metrics().borrow().current_leader;
        let Some((id, member)) = self.others().into_iter().find(|(id, _)| Some(*id) == leader) else {
            return false;
        };
        let Ok(mut client) = self.network.client(id, &member) else { return false };
        let request =
            CanvassRequest { from: self.me, feature_level: FEATURE_LEVEL, ..CanvassRequest::default() };
        match timeout(self.extend(CANVASS_TIME_MAX), client.canvass(request)).await {
            Ok(Ok(answer)) => !answer.into_inner().is_member,
            // This manager is fenced.
            Ok(Err(status)) => status.code() == Code::PermissionDenied,
            Err(_) => false,
        }
    }

    /// Connects to a new leader, which would take too long on a saturated link once it is silent.
    pub(super) fn meet(&self, id: RaftId) {
        let Some((_, member)) = self.others().into_iter().find(|(other, _)| *other == id) else { return };
        let voter = self.clone();
        tokio::spawn(async move {
            // The second RPC measures the link without the handshake.
            if matches!(voter.ask(id, &member).await, PreVoteResponse::Leads) {
                voter.ask(id, &member).await;
            }
        });
    }

    /// Asks the leader whether it leads, and notes what comes of that.
    pub(super) async fn ask_leader(&self, id: RaftId, longest: Duration) {
        let heard = self.signs.last();
        let Some((_, member)) = self.others().into_iter().find(|(other, _)| *other == id) else {
            return self.signs.found(LeaderProbe::Gone(Instant::now()), heard);
        };
        let (until, mut answers) = (sleep(longest), FuturesUnordered::new());
        tokio::pin!(until);
        let mut again = interval(ASK_PERIOD);
        let found = loop {
            let answer = tokio::select! {
                () = &mut until => break LeaderProbe::Silent,
                _ = again.tick() => {
                    answers.push(self.ask(id, &member));
                    continue;
                }
                Some(answer) = answers.next() => answer,
            };
            match answer {
                PreVoteResponse::Leads => return self.signs.heard(),
                PreVoteResponse::Gone | PreVoteResponse::Would(_) => break LeaderProbe::Gone(Instant::now()),
                // The connection has ended, perhaps with the process.
                PreVoteResponse::Silent => again.reset_after(ASK_PAUSE),
            }
        };
        self.signs.found(found, heard);
    }

    /// Whether a majority says anything at all. They do so also while a large change is on its way to them, or to their disks.
    pub async fn is_answered(&self) -> bool {
        self.is_answered_by(&self.groups()).await
    }

    /// The same of another group, whose members vote already.
    pub async fn is_answered_by(&self, groups: &[BTreeSet<RaftId>]) -> bool {
        let says = |_: RaftId, answer: PreVoteResponse| {
            Some(!matches!(answer, PreVoteResponse::Gone | PreVoteResponse::Silent))
        };
        self.has_majority(groups, self.extend(ANSWER_TIME_MAX), says).await
    }

    /// Those who say that they would vote for this manager; `None` if it has no majority, or a leader objects.
    pub(super) async fn backers(&self) -> Option<BTreeSet<RaftId>> {
        let (mut backers, asked) = (BTreeSet::new(), Instant::now());
        let backs = |id: RaftId, answer: PreVoteResponse| match answer {
            PreVoteResponse::Leads => {
                self.signs.heard();
                None
            }
            PreVoteResponse::Would(true) => {
                backers.insert(id);
                Some(true)
            }
            PreVoteResponse::Would(false) | PreVoteResponse::Gone | PreVoteResponse::Silent => Some(false),
        };
        let limit = self.extend(CANVASS_TIME_MAX);
        let is_backed = self.has_majority(&self.groups(), limit, backs).await;
        // What they said before this process stood still does not hold any more.
        (is_backed && asked.elapsed() <= limit).then_some(backers)
    }

    /// Whether the answers of a majority count, this manager's own included. One for which there is `None` settles that they do not.
    async fn has_majority(
        &self,
        groups: &[BTreeSet<RaftId>],
        longest: Duration,
        mut counts: impl FnMut(RaftId, PreVoteResponse) -> Option<bool>,
    ) -> bool {
        let others = self.others();
        let mut counted = BTreeSet::from([self.me]);
        let mut answers: FuturesUnordered<_> =
            others.iter().map(|(id, member)| async move { (*id, self.ask(*id, member).await) }).collect();
        let all = timeout(longest, async {
            while !is_majority(groups, &counted) {
                let Some((id, answer)) = answers.next().await else { return false };
                match counts(id, answer) {
                    Some(true) => _ = counted.insert(id),
                    Some(false) => {}
                    None => return false,
                }
            }
            true
        });
        all.await.unwrap_or(false)
    }
}

/// Whether nobody listens at the address any more. A machine that is only busy, or a process that is stopped, still takes
/// connections.
fn is_refused(status: &Status) -> bool {
    let mut cause = status.source();
    while let Some(error) = cause {
        if error
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        {
            return true;
        }
        cause = error.source();
    }
    false
}
