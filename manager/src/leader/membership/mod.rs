//! Raft membership changes: adds managers to the group and removes them.

mod rpc;

use crate::{
    clock::Clock,
    consensus::{
        elections::LeaderTransfer,
        leadership::{Leadership, REACHABLE_TIME},
        members::{Members, Newcomer, NewcomerError, check_newcomer, leavers},
        raft::{Member, Raft, RaftId, incarnation_of},
        store::{ProposeError, Store},
    },
    dispatcher::Hub,
};
use manager_core::{
    cluster::{fence, membership},
    queries::contacts::Liveness,
    replacement,
    state::{Change, Expect, ObjectId, Refusal, State, Transaction},
};
use openraft::{
    ChangeMembers, RaftMetrics,
    error::{ChangeMembershipError, ClientWriteError, RaftError},
    metrics::WaitError,
};
use proto::{
    model::{ManagerStatus, Node, NodeId},
    wire::membership_server,
};
use std::{
    collections::BTreeSet,
    future::Future,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{sleep, timeout},
};
use tracing::info;

/// How long one change of the group may take. Without a majority it would take for ever.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a newcomer may take to catch up with the state.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(60);
/// A newcomer that does not answer the leader for so long can't be reached at its address.
const SILENCE_TIME_MAX: Duration = Duration::from_secs(8);
/// How often that is looked at.
const LOOK_PERIOD: Duration = Duration::from_millis(500);
/// How often a manager asks whether it is let go.
const LET_GO_PERIOD: Duration = Duration::from_millis(20);

/// Changes the group, one member at a time. Clones share the turn.
#[derive(Clone)]
pub struct Membership {
    raft: Raft,
    store: Store,
    leadership: Leadership,
    succession: LeaderTransfer,
    hub: Hub,
    clock: Clock,
    /// openraft refuses a second change while one is under way; callers wait for their turn instead.
    turn: Arc<Mutex<()>>,
}

/// Says why the group could not be changed.
#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    /// The newcomer may not enter.
    #[error(transparent)]
    Newcomer(#[from] NewcomerError),
    /// The leader can't call the newcomer.
    #[error(
        "the leader cannot reach this manager at {addr}: check the address (--advertise-addr) and that no \
         firewall blocks the port"
    )]
    Unreachable {
        /// Where the newcomer says it is.
        addr: String,
    },
    /// The newcomer is too slow.
    #[error("this manager has not caught up with the state within {CATCH_UP_TIME_MAX:?}; try again")]
    Slow,
    /// Other changes take too long, or an earlier one is not confirmed yet.
    #[error("another Raft membership change is in progress; try again")]
    Busy,
    /// Its place in the cluster forbids it.
    #[error(transparent)]
    Refused(#[from] membership::MembershipError),
    /// The others would be no majority.
    #[error(
        "cannot remove the manager yet: the remaining managers have no quorum; start the missing ones, or \
         fix the network between them"
    )]
    Needed,
    /// It may or may not be made later.
    #[error(
        "the Raft membership change was not confirmed by a quorum within {CHANGE_TIME_MAX:?} and may \
         still be applied; make sure that more than half of the managers are running and can reach each \
         other"
    )]
    Unconfirmed,
    /// openraft refused or failed.
    #[error("cannot change the Raft membership: {0}")]
    Group(String),
    /// Another manager leads.
    #[error("this manager is no longer the leader")]
    NotLeader,
    /// The group changed, and the state could not be told.
    #[error("cannot record the Raft membership change")]
    Record(#[source] ProposeError),
}

impl Membership {
    /// Changes to this group.
    pub fn new(succession: LeaderTransfer, hub: Hub, clock: Clock) -> Self {
        let LeaderTransfer { voter, store, leadership } = succession.clone();
        Self { raft: voter.raft, store, leadership, succession, hub, clock, turn: Arc::default() }
    }

    /// The service for a listener.
    pub fn server(&self) -> membership_server::MembershipServer<Self> {
        membership_server::MembershipServer::new(self.clone())
    }

    /// Takes a manager into the group: it first catches up, and only then counts for majorities.
    pub async fn take_in(&self, newcomer: Newcomer) -> Result<(), MembershipError> {
        let (node, id, addr) = (newcomer.node, newcomer.id, &newcomer.addr);
        let member = Member { node, addr: addr.clone() };
        {
            let _turn = self.turn().await?;
            self.check(&newcomer)?;
            // The group keeps the address of an earlier try.
            self.succession.voter.network.addresses.found(id, member.clone());
            // From here on this is its number, and none that `leavers` would have to compare it with.
            self.record(node, |node| {
                node.manager = node.manager.take().filter(|manager| manager.raft_id == id)
            })
            .await?;
            // Whoever has asked before is there, and may have half of a snapshot: openraft begins everything that it sends anew when the
            // group is set, also to what it is.
            if !self.members().contains_key(&id) {
                self.change(self.raft.add_learner(id, member, false)).await?;
            }
        }
        // Without the turn: one that can't be reached must not keep others from coming and going.
        self.wait_until_caught_up(id, addr).await?;
        // A manager that had this address until a moment ago still counts as reachable. After this, only one that has moved does.
        let state = self.store.snapshot();
        let reachable = self.leadership.reachable(&state);
        if replacement::predecessors(&state, node, addr).any(|old| reachable.contains(&old.id)) {
            sleep(REACHABLE_TIME).await;
        }
        let _turn = self.turn().await?;
        self.check(&newcomer)?;
        self.note(|state| {
            let liveness = Liveness { managers: self.leadership.reachable(state), ..Liveness::default() };
            Ok(replacement::make_room(state, node, self.clock.now(), &liveness))
        })
        .await?;
        self.note(|state| {
            let reachable = self.leadership.reachable(state);
            Ok(replacement::demote_predecessor(state, node, addr, &reachable, self.clock.now())?)
        })
        .await?;
        // First, or votes that nobody casts any more would count beside the new one. What fails is tried again by the leader.
        let _ = self.let_leavers_go().await;
        self.change(self.raft.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([id])), false))
            .await?;
        self.record(node, |node| node.manager = Some(ManagerStatus { raft_id: id, addr: addr.clone() }))
            .await?;
        info!(%node, raft_id = id, addr, "manager added to the Raft membership");
        Ok(())
    }

    fn check(&self, newcomer: &Newcomer) -> Result<(), MembershipError> {
        Ok(check_newcomer(&self.store.snapshot(), &self.members(), newcomer)?)
    }

    async fn wait_until_caught_up(&self, id: RaftId, addr: &str) -> Result<(), MembershipError> {
        let target = self.raft.metrics().borrow().last_log_index;
        let begun = Instant::now();
        let mut heard = begun;
        loop {
            // A manager that leads no more replicates nothing.
            let caught_up = |metrics: &RaftMetrics<RaftId, Member>| match &metrics.replication {
                None => true,
                Some(replication) => {
                    replication.get(&id).is_some_and(|matched| matched.map(|matched| matched.index) >= target)
                }
            };
            match self.raft.wait(Some(LOOK_PERIOD)).metrics(caught_up, "new manager is catching up").await {
                Ok(metrics) if metrics.replication.is_none() => return Err(MembershipError::NotLeader),
                Ok(_) => return Ok(()),
                Err(WaitError::ShuttingDown) => return Err(MembershipError::NotLeader),
                Err(WaitError::Timeout(..)) => {}
            }
            if self.leadership.is_reachable(id) {
                heard = Instant::now();
            }
            if heard.elapsed() >= SILENCE_TIME_MAX {
                return Err(MembershipError::Unreachable { addr: addr.to_owned() });
            }
            if begun.elapsed() >= CATCH_UP_TIME_MAX {
                return Err(MembershipError::Slow);
            }
        }
    }

    /// Takes every member out of the group that is to be none any more. Called whenever the state changes.
    pub async fn let_demoted_go(&self) -> Result<(), MembershipError> {
        // Looked at without the turn first, as there is hardly ever anything to do.
        if leavers(&self.store.snapshot(), &self.members(), self.succession.voter.me).is_empty() {
            return Ok(());
        }
        let _turn = self.turn().await?;
        self.let_leavers_go().await
    }

    /// The same for who has the turn.
    async fn let_leavers_go(&self) -> Result<(), MembershipError> {
        let me = self.succession.voter.me;
        let mut outcome = Ok(());
        for (id, node) in leavers(&self.store.snapshot(), &self.members(), me) {
            // The next leader lets this one go, and nobody waits for an election.
            if id == me && self.succession.hand_over("this manager is being removed").await {
                return self.wait_until_let_go(me).await;
            }
            match self.remove_from_group(id).await {
                // It can be spared once another one that is to go and does not answer is gone.
                Err(MembershipError::Needed) => {
                    outcome = Err(MembershipError::Needed);
                    continue;
                }
                removed => removed?,
            }
            // Only now: the group may have needed it for the change.
            self.note_let_go(node, id).await?;
            // A leader that has removed itself leaves this to the next one.
            self.record(node, |node| {
                node.manager = node.manager.take().filter(|manager| manager.raft_id != id)
            })
            .await?;
            info!(%node, raft_id = id, "manager removed from the Raft membership");
        }
        outcome
    }

    /// Waits until this manager is no member any more: its vote is needed for that. It is told what the group will be, but not
    /// that this has come about.
    async fn wait_until_let_go(&self, me: RaftId) -> Result<(), MembershipError> {
        let is_told = |metrics: &RaftMetrics<RaftId, Member>| {
            let groups = metrics.membership_config.membership().get_joint_config();
            groups.last().is_none_or(|group| !group.contains(&me))
        };
        let gone = async {
            self.raft
                .wait(Some(CHANGE_TIME_MAX))
                .metrics(is_told, "this manager is being removed")
                .await
                .ok()?;
            while !self.succession.voter.is_let_go().await {
                sleep(LET_GO_PERIOD).await;
            }
            Some(())
        };
        match timeout(CHANGE_TIME_MAX, gone).await {
            Ok(Some(())) => Ok(()),
            Ok(None) | Err(_) => Err(MembershipError::Unconfirmed),
        }
    }

    /// Takes one manager out of the group.
    async fn remove_from_group(&self, id: RaftId) -> Result<(), MembershipError> {
        let (voter, learner, others) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow();
            let membership = metrics.membership_config.membership();
            let mut others = membership.get_joint_config().last().cloned().unwrap_or_default();
            others.remove(&id);
            (membership.voter_ids().any(|voter| voter == id), membership.get_node(&id).is_some(), others)
        };
        // Who has only just died counted as reachable when this was decided, and without a majority nothing could be changed any more.
        if voter && !self.succession.voter.is_answered_by(&[others]).await {
            return Err(MembershipError::Needed);
        }
        let ids = BTreeSet::from([id]);
        let change = match (voter, learner) {
            (true, _) => ChangeMembers::RemoveVoters(ids),
            (false, true) => ChangeMembers::RemoveNodes(ids),
            (false, false) => return Ok(()),
        };
        self.change(self.raft.change_membership(change, false)).await
    }

    fn members(&self) -> Members {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics.membership_config.membership().nodes().map(|(&id, member)| (id, member.node)).collect()
    }

    async fn turn(&self) -> Result<MutexGuard<'_, ()>, MembershipError> {
        timeout(CHANGE_TIME_MAX, self.turn.lock()).await.map_err(|_| MembershipError::Busy)
    }

    async fn change<T>(
        &self,
        change: impl Future<Output = Result<T, ChangeError>>,
    ) -> Result<(), MembershipError> {
        match timeout(CHANGE_TIME_MAX, change).await {
            Ok(changed) => changed.map(drop).map_err(group_error),
            Err(_) => Err(MembershipError::Unconfirmed),
        }
    }

    /// Notes that nobody is to listen to this member any more.
    async fn note_let_go(&self, node: NodeId, id: RaftId) -> Result<(), MembershipError> {
        let Some(incarnation) = incarnation_of(node, id) else { return Ok(()) };
        self.note(|state| Ok(fence::let_go(state, node, incarnation, self.clock.now()))).await
    }

    /// Writes something down, if there is something to be written; anew if something else came first.
    async fn note(
        &self,
        noted: impl Fn(&State) -> Result<Option<Transaction>, MembershipError>,
    ) -> Result<(), MembershipError> {
        loop {
            let Some(transaction) = noted(&self.store.snapshot())? else { return Ok(()) };
            match self.store.propose(transaction).await {
                Ok(_) => return Ok(()),
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(MembershipError::Record(error)),
            }
        }
    }

    /// Changes a node object.
    async fn record(&self, id: NodeId, change: impl Fn(&mut Node)) -> Result<(), MembershipError> {
        self.note(|state| Ok(state.node(id).and_then(|node| self.changed(node, &change)))).await
    }

    /// Puts a node object in place of the one that it was made from; `None` if it is the same.
    fn changed(&self, node: &Node, change: impl Fn(&mut Node)) -> Option<Transaction> {
        let mut changed = node.clone();
        change(&mut changed);
        if changed == *node {
            return None;
        }
        changed.updated_at = self.clock.now();
        Some(Transaction {
            expect: vec![Expect { object: ObjectId::Node(node.id), version: node.version }],
            changes: vec![Change::PutNode(Box::new(changed))],
        })
    }
}

type ChangeError = RaftError<RaftId, ClientWriteError<RaftId, Member>>;

fn group_error(error: ChangeError) -> MembershipError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => MembershipError::NotLeader,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(
            _,
        ))) => MembershipError::Busy,
        other => MembershipError::Group(other.to_string()),
    }
}
