//! Tracks the cluster's current leader, as seen from this manager.

use crate::consensus::raft::{AddressBook, Contacts, Dial, Latencies, Member, Network, Raft, RaftId};
use manager_core::{
    cluster::latency::{ROUND_TRIP_MAX, no_leader_message},
    liveness::LATE,
    state::State,
};
use openraft::{ServerState, metrics::RaftServerMetrics};
use proto::{
    error_detail::StatusExt,
    model::{Node, NodeId},
    wire::ErrorReason,
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};
use tonic::{Status, transport::Channel};

/// A manager that has not answered for this long counts as unreachable.
pub(crate) const REACHABLE_TIME: Duration = Duration::from_secs(3);
/// How often a leader looks whether it reaches the others.
pub(crate) const REACH_PERIOD: Duration = Duration::from_secs(1);

/// The cluster's leader.
#[derive(Debug, Clone)]
pub enum Leader {
    /// This manager.
    Me,
    /// Another one.
    Other {
        /// It.
        member: Member,
        /// A channel to it.
        channel: Channel,
    },
}

/// Follows who leads. Clones share what they know.
#[derive(Clone)]
pub struct Leadership {
    raft: Raft,
    me: RaftId,
    addresses: AddressBook,
    dial: Arc<dyn Dial>,
    contacts: Contacts,
    incoming: Contacts,
    latencies: Latencies,
    /// The channel to the last leader, kept so that calls share one connection.
    channel: Arc<Mutex<Option<(Member, Channel)>>>,
    /// Held by each call that is answered here, and by who hands the lead over.
    calls: Arc<RwLock<()>>,
}

impl Leadership {
    /// Follows the group of this manager.
    pub fn new(raft: Raft, me: RaftId, network: &Network) -> Self {
        let Network { dial, addresses, contacts, incoming, latencies, .. } = network.clone();
        Self {
            raft,
            me,
            addresses,
            dial,
            contacts,
            incoming,
            latencies,
            channel: Arc::default(),
            calls: Arc::default(),
        }
    }

    /// The leader's number, if there is a leader.
    pub fn leader_id(&self) -> Option<RaftId> {
        self.raft.server_metrics().borrow().current_leader
    }

    /// The term of this manager's leadership; `None` while another one leads. Each new term is a
    /// new leadership, even if the same manager wins it again.
    pub fn my_term(&self) -> Option<u64> {
        my_term(&self.raft.server_metrics().borrow())
    }

    /// Whether this manager leads a majority: one that is cut off from it takes itself for the leader until it hears of another.
    pub fn leads(&self) -> bool {
        self.my_term().is_some() && self.reaches_majority()
    }

    /// Begins a call that the leader answers; waits while the lead is handed over. It lasts until the guard is dropped.
    pub async fn begin_call(&self) -> OwnedRwLockReadGuard<()> {
        self.calls.clone().read_owned().await
    }

    /// Lets the calls under way end and no other begin, until the guard is dropped.
    pub async fn hold_calls(&self) -> OwnedRwLockWriteGuard<()> {
        self.calls.clone().write_owned().await
    }

    /// Waits until something about the leader has changed, or this time is over.
    pub async fn news(&self, longest: Duration) {
        let mut metrics = self.raft.server_metrics();
        metrics.mark_unchanged();
        // An error means that the group has stopped, as whoever waits finds out next.
        let _ = tokio::time::timeout(longest, metrics.changed()).await;
    }

    /// Waits until [`Leadership::my_term`] is something else.
    pub async fn my_term_changed(&self, from: Option<u64>) {
        let mut metrics = self.raft.server_metrics();
        // An error means that the group has stopped: then nothing changes any more.
        if metrics.wait_for(|metrics| my_term(metrics) != from).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Whether a manager can be reached from this one, which it always can itself.
    pub fn is_reachable(&self, id: RaftId) -> bool {
        id == self.me || self.contacts.within(id, REACHABLE_TIME)
    }

    /// Whether more than half of the managers can be reached from this one.
    pub fn reaches_majority(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        // Two while one takes the other's place. Each call asks this, so they are looked at where they are.
        let groups = metrics.membership_config.membership().get_joint_config();
        let is_reached = |group: &BTreeSet<RaftId>| {
            group.iter().filter(|id| self.is_reachable(**id)).count() > group.len() / 2
        };
        !groups.is_empty() && groups.iter().all(is_reached)
    }

    /// Waits until this manager is not the only one with a vote.
    pub async fn others_vote(&self) {
        let mut metrics = self.raft.server_metrics();
        let others_vote = |metrics: &RaftServerMetrics<RaftId, Member>| {
            metrics.membership_config.membership().voter_ids().any(|id| id != self.me)
        };
        // An error means that the group has stopped: then nothing changes any more.
        if metrics.wait_for(others_vote).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until a majority is reached again, or [`Leadership::my_term`] is something else.
    pub async fn heard_again(&self, term: Option<u64>) {
        while !self.reaches_majority() && self.my_term() == term {
            tokio::time::sleep(REACH_PERIOD / 2).await;
        }
    }

    /// The managers that can be reached.
    pub fn reachable(&self, state: &State) -> BTreeSet<NodeId> {
        let reachable =
            |node: &&Arc<Node>| node.manager.as_ref().is_some_and(|it| self.is_reachable(it.raft_id));
        state.managers().filter(reachable).map(|node| node.id).collect()
    }

    /// The managers that have not answered this one for [`LATE`].
    pub fn late(&self, state: &State) -> BTreeSet<NodeId> {
        let is_late = |node: &&Arc<Node>| {
            let id = node.manager.as_ref().map(|it| it.raft_id);
            id.is_some_and(|id| id != self.me && !self.contacts.within(id, LATE))
        };
        state.managers().filter(is_late).map(|node| node.id).collect()
    }

    /// `HOST:PORT` of the managers: the leader first, since it answers without a detour.
    pub fn manager_addrs(&self, state: &State) -> Vec<String> {
        let leader = self.leader_id();
        let mut managers: Vec<_> = state.managers().filter_map(|node| node.manager.clone()).collect();
        managers.sort_by_key(|manager| Some(manager.raft_id) != leader);
        managers.into_iter().map(|manager| manager.addr).collect()
    }

    /// The leader, waiting for an election to end.
    pub async fn wait_for_leader(&self, longest: Duration) -> Result<Leader, Status> {
        if self.my_term().is_some() {
            return Ok(Leader::Me);
        }
        let mut metrics = self.raft.server_metrics();
        let known = metrics.wait_for(|metrics| self.leader_of(metrics).is_some());
        let leader = match tokio::time::timeout(longest, known).await {
            Ok(Ok(metrics)) => self.leader_of(&metrics),
            Ok(Err(_)) => return Err(Status::unavailable("this manager is stopping")),
            Err(_) => None,
        };
        let Some((id, member)) = leader else { return Err(self.no_leader()) };
        if id == self.me {
            return Ok(Leader::Me);
        }
        let channel = self.channel_to(&member)?;
        Ok(Leader::Other { member, channel })
    }

    fn leader_of(&self, metrics: &RaftServerMetrics<RaftId, Member>) -> Option<(RaftId, Member)> {
        let id = metrics.current_leader?;
        // openraft names itself as leader a moment before it may act as one.
        if id == self.me && metrics.state != ServerState::Leader {
            return None;
        }
        let of_membership = || metrics.membership_config.membership().get_node(&id).cloned();
        Some((id, self.addresses.find(id).or_else(of_membership)?))
    }

    fn channel_to(&self, member: &Member) -> Result<Channel, Status> {
        // A panic elsewhere can't have left the pair half written.
        let mut kept = self.channel.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((of, channel)) = kept.as_ref()
            && of == member
        {
            return Ok(channel.clone());
        }
        let channel = self.dial.channel(member).map_err(|error| {
            Status::unavailable(format!("cannot connect to the cluster's leader: {error}"))
                .with_reason(ErrorReason::NoLeader)
        })?;
        *kept = Some((member.clone(), channel.clone()));
        Ok(channel)
    }

    /// Returns whether a quorum responds, but with a latency for which Raft's timeouts are not extended.
    pub fn has_slow_quorum(&self) -> bool {
        self.latencies.allowance() >= ROUND_TRIP_MAX && self.reaches_majority()
    }

    /// Returns the error for a request that found no leader with a quorum.
    pub fn no_leader(&self) -> Status {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        let members = metrics.membership_config.membership();
        let responding = self.latencies.responding();
        let voter = |id: RaftId| {
            let member = self.addresses.find(id).or_else(|| members.get_node(&id).cloned());
            // A follower sends no RPCs while it receives heartbeats.
            let estimate = self.latencies.estimate(id);
            let is_running = id == self.me
                || responding.contains_key(&id)
                || self.incoming.within(id, REACHABLE_TIME + estimate);
            (member.map_or_else(|| id.to_string(), |it| it.addr), is_running.then_some(estimate))
        };
        let voters: Vec<_> = members.voter_ids().map(voter).collect();
        if voters.is_empty() {
            return Status::unavailable(
                "this manager is still joining and has not heard from a leader yet: try again in a moment",
            );
        }
        Status::unavailable(no_leader_message(&voters)).with_reason(ErrorReason::NoLeader)
    }
}

fn my_term(metrics: &RaftServerMetrics<RaftId, Member>) -> Option<u64> {
    (metrics.state == ServerState::Leader).then_some(metrics.vote.leader_id().term)
}
