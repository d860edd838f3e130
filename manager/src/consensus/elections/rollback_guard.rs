//! Guards elections against a manager whose disk was rolled back to an older copy, such as a restored machine
//! snapshot or a copied directory.
//!
//! It has forgotten entries that it had acknowledged, and votes, by which others go all the same. They tell it with each message
//! what it is bound to. Until it has got the entries again it votes only for who has them, as it would if it had them
//! itself, and it does not stand.

use super::{PreVoter, leader_transfer::news_of, pre_vote::CANVASS_TIME_MAX};
use crate::consensus::raft::{RaftId, vote_id};
use futures::future::join_all;
use manager_core::cluster::raft_watermark::{EntryId, Forgotten, RaftWatermark, VoteId, forgotten};
use proto::wire::ManagerPromise;
use std::sync::{Arc, Mutex, PoisonError};
use storage::sabotage::Sabotage;
use tokio::{sync::OnceCell, time::timeout};
use tracing::{error, info};

/// What a manager has forgotten. Clones share it.
#[derive(Clone, Default)]
pub(super) struct RollbackGuard {
    /// The end of the log that it had acknowledged, as long as it has not got it again.
    owed: Arc<Mutex<Option<EntryId>>>,
    /// Whether it has asked the others since it was started.
    inquired: Arc<OnceCell<()>>,
}

impl PreVoter {
    /// Asks all others what this manager is bound to, once after each start. Who waits for the leader to say it might vote
    /// before that.
    pub async fn inquire(&self) {
        let ask = || async {
            let others = self.others();
            let answers = join_all(others.iter().map(|(id, member)| self.ask(*id, member)));
            // Those who don't answer may be gone, and the rest has to go on.
            let _ = timeout(self.extend(CANVASS_TIME_MAX), answers).await;
        };
        self.memory.inquired.get_or_init(ask).await;
        self.recall().await;
    }

    /// Takes note of what another manager knows of all.
    pub async fn hear(&self, promises: Vec<ManagerPromise>) {
        self.network.promises.hear(promises);
        self.recall().await;
    }

    /// Whether nothing is known that this manager has forgotten.
    pub(super) async fn remembers_all(&self) -> bool {
        self.recall().await;
        self.owed().is_none()
    }

    /// The end of the log that this manager had acknowledged and lacks.
    pub fn owed(&self) -> Option<EntryId> {
        *self.memory.owed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Compares what others know of this manager with what it has.
    async fn recall(&self) {
        if self.owed().is_some_and(|owed| self.last() >= owed) {
            *self.memory.owed.lock().unwrap_or_else(PoisonError::into_inner) = None;
            info!("lost Raft log entries recovered; voting normally again");
        }
        let Some(promised) = self.network.promises.of(self.me) else { return };
        // Read before the vote: a later leader may replace the end of the log.
        let Some(log) = self.network.on_disk() else { return };
        let vote = vote_id(&self.raft.server_metrics().borrow().vote);
        if promised <= (RaftWatermark { vote, log }) || Sabotage::ForgottenPromises.is_on() {
            return;
        }
        // The metrics may be late.
        let Ok(vote) = self.raft.with_raft_state(|state| vote_id(state.vote_ref())).await else { return };
        if let Some(forgotten) = forgotten(&promised, &RaftWatermark { vote, log }) {
            self.make_up_for(promised.vote, forgotten).await;
        }
    }

    async fn make_up_for(&self, (term, voted_for): VoteId, Forgotten { vote, log }: Forgotten) {
        let is_news = {
            let mut owed = self.memory.owed.lock().unwrap_or_else(PoisonError::into_inner);
            let is_news = owed.is_none();
            *owed = log.max(*owed);
            is_news
        };
        if is_news {
            error!(
                ?vote,
                ?log,
                "this manager has lost Raft log entries that it acknowledged: its disk was rolled back, \
                 for example by restoring a VM snapshot. Until it has recovered them from the other \
                 managers, it will not lead or vote for a candidate that lacks them. If no manager that \
                 has them returns, run `shoal swarm init --force-new-cluster` on a remaining one to \
                 continue without them"
            );
        }
        if vote.is_some() || voted_for == self.me {
            // It must not lead a second time in a term in which it has led: others have entries of that lead.
            let voted_for = if voted_for == self.me { RaftId::MAX } else { voted_for };
            // An error means that the group has stopped.
            let _ = self.raft.append_entries(news_of(term, voted_for)).await;
        }
    }
}
