//! Election loop: applies the decisions of `manager_core::cluster::elections`. It replaces openraft's
//! election timers, which know neither whether a leader is dead or only slow, nor whether any peer would vote
//! for this manager.

mod failure_detector;
mod leader_transfer;
mod pre_vote;
mod rollback_guard;

pub use failure_detector::{Call, FailureDetector};
pub use leader_transfer::{LeaderTransfer, take_over};
pub use pre_vote::PreVoter;

use crate::consensus::raft::{Member, RaftId};
use leader_transfer::{news_of, release};
use manager_core::cluster::elections::{Step, View, next};
use openraft::{ServerState, metrics::RaftServerMetrics};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// How long a manager's own vote may take to its disk before it stands again.
const SAVE_TIME_MAX: Duration = Duration::from_secs(10);

/// Before the only voter looks again whether it has elected itself.
const PAUSE: Duration = Duration::from_millis(100);

type Metrics = RaftServerMetrics<RaftId, Member>;

/// Stands for election whenever it is time to, until the group stops.
pub async fn run(voter: PreVoter) {
    voter.inquire().await;
    let mut metrics = voter.raft.server_metrics();
    let (mut backed, mut heard, mut met) = (None, voter.signs.last(), None);
    let mut backers = BTreeSet::new();
    loop {
        if !may_stand(&metrics.borrow(), voter.me) {
            if metrics
                .wait_for(|metrics| may_stand(metrics, voter.me) || is_stale_leader(metrics))
                .await
                .is_err()
            {
                return;
            }
            let current = metrics.borrow_and_update().clone();
            if is_stale_leader(&current) {
                let term = current.vote.leader_id().term;
                warn!(term, "leadership was superseded by this manager's own lease release; stepping down");
                // Only a vote for another ID makes openraft step down. No manager has this one.
                if voter.raft.append_entries(news_of(term, RaftId::MAX)).await.is_err()
                    || metrics.changed().await.is_err()
                {
                    return;
                }
                continue;
            }
            // Until now it led, or had no vote.
            voter.signs.heard();
        }
        let (known, term, others, stands) = {
            let metrics = metrics.borrow_and_update();
            let voters = metrics.membership_config.membership().voter_ids();
            let others: Vec<RaftId> = voters.filter(|&id| id != voter.me).collect();
            (
                metrics.current_leader,
                metrics.vote.leader_id().term,
                others,
                metrics.state == ServerState::Candidate,
            )
        };
        if let Some(id) = known.filter(|_| known != met) {
            voter.meet(id);
            met = known;
        }
        if voter.signs.last() != heard {
            (backed, heard) = (None, voter.signs.last());
        }
        let rank = others.iter().filter(|&&id| id < voter.me && Some(id) != known).count();
        let view = View {
            silence: heard.elapsed(),
            leader: voter.leader(),
            rank: u32::try_from(rank).unwrap_or(u32::MAX),
            backed,
            round_trip: voter.network.latencies.allowance(),
        };
        let step = match others.is_empty() {
            false => next(&view),
            // Nobody else could lead.
            true if !stands || view.silence >= SAVE_TIME_MAX => Step::Stand,
            true => Step::Wait(PAUSE),
        };
        match step {
            Step::Wait(pause) => {
                tokio::select! {
                    () = sleep(pause) => {}
                    // Cancel safe: what nobody was told of is told the next time.
                    () = voter.signs.hung_up() => {}
                }
                backed = None;
            }
            Step::AskLeader(longest) => {
                let Some(id) = known else { continue };
                voter.ask_leader(id, longest).await;
            }
            Step::Canvass => {
                let found = voter.backers().await;
                backed = Some(found.is_some() && voter.remembers_all().await);
                backers = found.unwrap_or_default();
            }
            Step::Stand => {
                info!(silence = ?view.silence, leader = ?view.leader, "starting an election");
                // Its lease may still bind them to a leader whose process has just ended. Who hears one keeps to it.
                release(&voter, &backers).await;
                // Another one may have won by now, whom a further term would unseat.
                let leader = metrics.borrow().current_leader;
                if leader.is_some() && leader != known {
                    continue;
                }
                if let Err(error) = voter.raft.trigger().elect().await {
                    warn!(%error, "cannot start an election");
                    return;
                }
                // On a slow disk a second try would only overtake the first one.
                let stood = metrics.wait_for(|metrics| metrics.vote.leader_id().term > term);
                if let Ok(Err(_)) = timeout(SAVE_TIME_MAX, stood).await {
                    return;
                }
                voter.signs.heard();
            }
        }
    }
}

/// Whether this manager won an election while its lease release for the next term was under way. Its followers then reply with
/// a newer vote for this same manager. openraft adopts it without stepping down, and neither replicates nor campaigns again.
fn is_stale_leader(metrics: &Metrics) -> bool {
    metrics.state == ServerState::Leader && metrics.current_leader.is_none()
}

fn may_stand(metrics: &Metrics, me: RaftId) -> bool {
    let is_voter = || metrics.membership_config.membership().voter_ids().any(|id| id == me);
    !matches!(metrics.state, ServerState::Leader | ServerState::Shutdown) && is_voter()
}
