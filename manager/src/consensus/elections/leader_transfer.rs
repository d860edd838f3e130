//! Leadership transfer, so that a leader can stop without disrupting the cluster.
//!
//! The leader takes no more calls, waits until its successor has the whole log, and asks it to take over. That one stands for
//! election like any other. Nothing here can do harm: who has not got everything is not elected.

use super::PreVoter;
use crate::consensus::{
    leadership::Leadership,
    raft::{Member, RaftId, TypeConfig},
    store::Store,
};
use futures::{StreamExt, stream::FuturesUnordered};
use manager_core::cluster::elections::{self, Successor, is_majority};
use openraft::{
    CommittedLeaderId, LogId, Vote,
    network::{RPCOption, RaftNetwork, RaftNetworkFactory},
    raft::AppendEntriesRequest,
};
use proto::{model::Role, wire::TakeOverRequest};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

/// A manager that has not answered for this long is not asked to lead.
const REACHABLE_TIME: Duration = Duration::from_secs(2);
/// How long calls under way may take to end before the lead is handed over all the same.
const CALLS_TIME_MAX: Duration = Duration::from_millis(500);
/// How long a successor may take to have the whole log, and to lead. After that this manager leads on.
const HAND_OVER_TIME_MAX: Duration = Duration::from_secs(2);
/// The round trips of a transfer: the log, the request, new connections, the quorum check, the leases and the votes.
const HAND_OVER_ROUND_TRIPS: u32 = 8;
/// How long the others may take to forget the old leader.
const RELEASE_TIME_MAX: Duration = Duration::from_millis(300);
/// How long an election may take that nobody opposes.
const ELECTION_TIME_MAX: Duration = Duration::from_secs(1);

/// Has another manager lead in the place of this one.
#[derive(Clone)]
pub struct LeaderTransfer {
    /// This manager.
    pub voter: PreVoter,
    /// The state.
    pub store: Store,
    /// Who leads.
    pub leadership: Leadership,
}

impl LeaderTransfer {
    /// Hands the lead over, if this manager leads and another one can; tells whether that came about. Calls and proposals
    /// wait meanwhile.
    pub async fn hand_over(&self, why: &str) -> bool {
        let Some(term) = self.leadership.my_term() else { return false };
        let Some((successor, member)) = self.successor() else { return false };
        let begun = Instant::now();
        let handed = {
            let _calls = timeout(CALLS_TIME_MAX, self.leadership.hold_calls()).await;
            let _proposals = timeout(CALLS_TIME_MAX, self.store.hold_proposals()).await;
            let allowance = self.voter.network.latencies.allowance();
            let handed = timeout(HAND_OVER_TIME_MAX + allowance * HAND_OVER_ROUND_TRIPS, async {
                self.wait_for_log(successor.id).await;
                self.ask_to_lead(successor.id, &member).await
                    && timeout(ELECTION_TIME_MAX, self.leadership.my_term_changed(Some(term))).await.is_ok()
            });
            handed.await.unwrap_or(false)
        };
        match handed {
            true => info!(why, to = %member.node, took = ?begun.elapsed(), "leadership transferred"),
            false => warn!(why, to = %member.node, "cannot transfer leadership"),
        }
        handed
    }

    /// Whether a manager could take over whose own node is not to be emptied.
    pub fn has_better(&self) -> bool {
        self.successor().is_some_and(|(successor, _)| !successor.drained)
    }

    fn successor(&self) -> Option<(Successor, Member)> {
        let state = self.store.snapshot();
        let metrics = self.voter.raft.data_metrics();
        let metrics = metrics.borrow();
        let last = metrics.last_log.map_or(0, |last| last.index);
        let others = self.voter.others();
        let known: Vec<Successor> = others
            .iter()
            .map(|(id, member)| {
                let node = state.node(member.node);
                let has = metrics.replication.as_ref().and_then(|has| *has.get(id)?);
                Successor {
                    id: *id,
                    behind: last.saturating_sub(has.map_or(0, |has| has.index)),
                    reachable: self.voter.network.contacts.within(*id, REACHABLE_TIME),
                    drained: node.is_some_and(|node| node.is_vacating()),
                    leaves: node.is_none_or(|node| node.spec.role != Role::Manager),
                }
            })
            .collect();
        let chosen = elections::successor(&known)?;
        others.into_iter().find(|(id, _)| *id == chosen.id).map(|(_, member)| (chosen, member))
    }

    async fn wait_for_log(&self, id: RaftId) {
        let mut metrics = self.voter.raft.data_metrics();
        // An error means that the group has stopped: then nobody can be asked either.
        let _ = metrics
            .wait_for(|metrics| {
                let has = metrics.replication.as_ref().and_then(|has| *has.get(&id)?);
                metrics.replication.is_none() || has >= metrics.last_log
            })
            .await;
    }

    async fn ask_to_lead(&self, id: RaftId, member: &Member) -> bool {
        let Ok(mut client) = self.voter.network.client(id, member) else { return false };
        match client.take_over(TakeOverRequest { from: self.voter.me }).await {
            Ok(answer) => answer.into_inner().leads,
            Err(error) => {
                warn!(%error, "the transfer target did not take over leadership");
                false
            }
        }
    }
}

/// Leads in the place of the leader, who has asked for it; tells whether that came about. Who reaches no majority would only
/// unseat it.
pub async fn take_over(voter: &PreVoter) -> bool {
    if !voter.remembers_all().await || !voter.is_answered().await {
        return false;
    }
    let others: BTreeSet<RaftId> = voter.others().into_iter().map(|(id, _)| id).collect();
    release(voter, &others).await;
    if voter.raft.trigger().elect().await.is_err() {
        return false;
    }
    voter.signs.heard();
    leads(voter).await
}

async fn leads(voter: &PreVoter) -> bool {
    let mut metrics = voter.raft.server_metrics();
    let elected = metrics.wait_for(|metrics| metrics.current_leader == Some(voter.me));
    matches!(timeout(voter.extend(ELECTION_TIME_MAX), elected).await, Ok(Ok(_)))
}

/// A message that has its reader take note of a vote, and changes nothing else: it goes on from an entry that nobody has.
pub(super) fn news_of(term: u64, whose: RaftId) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: Vote::new(term, whose),
        prev_log_id: Some(LogId::new(CommittedLeaderId::new(term, whose), u64::MAX / 2)),
        entries: Vec::new(),
        leader_commit: None,
    }
}

/// Makes others forget the leader, whose lease would have them refuse any vote. Each takes note of the term in which this manager is
/// about to stand, as it does with any message of a higher term, and the old leader ends its lead by that.
pub(super) async fn release(voter: &PreVoter, whom: &BTreeSet<RaftId>) {
    let term = voter.raft.server_metrics().borrow().vote.leader_id().term + 1;
    let request = news_of(term, voter.me);
    let mut messages = FuturesUnordered::new();
    for (id, member) in voter.others().into_iter().filter(|(id, _)| whom.contains(id)) {
        let (mut network, request) = (voter.network.clone(), request.clone());
        messages.push(async move {
            let mut connection = network.new_client(id, &member).await;
            connection.append_entries(request, RPCOption::new(RELEASE_TIME_MAX)).await.is_ok().then_some(id)
        });
    }
    let (groups, mut released) = (voter.groups(), BTreeSet::from([voter.me]));
    let all = async {
        while !is_majority(&groups, &released) {
            match messages.next().await {
                Some(id) => released.extend(id),
                None => return,
            }
        }
    };
    // Those who are late go by their lease.
    let _ = timeout(voter.extend(RELEASE_TIME_MAX), all).await;
}
