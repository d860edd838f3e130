//! What each manager is known to have promised.

use super::RaftId;
use manager_core::cluster::raft_watermark::{EntryId, RaftWatermark, VoteId};
use openraft::{LogId, Vote};
use proto::wire::ManagerPromise;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The managers' last promises, as far as this one has seen them or was told. They tell each other with every message, so that more
/// than the leader know what one has forgotten whose disk was set back. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Promises(Arc<Mutex<BTreeMap<RaftId, RaftWatermark>>>);

impl Promises {
    fn known(&self) -> MutexGuard<'_, BTreeMap<RaftId, RaftWatermark>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes what a manager has promised. An earlier promise changes nothing.
    pub fn note(&self, manager: RaftId, promise: RaftWatermark) {
        let mut known = self.known();
        let last = known.entry(manager).or_default();
        *last = promise.max(*last);
    }

    /// What a manager is bound to, if anything is known of it.
    pub fn of(&self, manager: RaftId) -> Option<RaftWatermark> {
        self.known().get(&manager).copied()
    }

    /// Notes what another manager knows.
    pub fn hear(&self, told: Vec<ManagerPromise>) {
        for it in told {
            let vote = (it.vote_term, it.vote_for);
            let log = (it.last_term, it.last_leader, it.last_index);
            self.note(it.manager, RaftWatermark { vote, log });
        }
    }

    /// What another manager is told.
    pub fn told(&self) -> Vec<ManagerPromise> {
        let known = self.known();
        let told = known.iter().map(|(&manager, &RaftWatermark { vote, log })| ManagerPromise {
            manager,
            vote_term: vote.0,
            vote_for: vote.1,
            last_term: log.0,
            last_leader: log.1,
            last_index: log.2,
        });
        told.collect()
    }
}

/// A vote as promises have it. Whether it has led to a lead is of no matter to them.
pub fn vote_id(vote: &Vote<RaftId>) -> VoteId {
    (vote.leader_id.term, vote.leader_id.node_id)
}

/// The end of a log, in the order that openraft compares them.
pub fn entry_id(last: Option<LogId<RaftId>>) -> EntryId {
    last.map_or((0, 0, 0), |last| (last.leader_id.term, last.leader_id.node_id, last.index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manager_knows_the_last_promises_that_any_other_has_seen() {
        let (one, other) = (Promises::default(), Promises::default());
        let promise = |term, index| RaftWatermark { vote: (term, 7), log: (term, 7, index) };
        one.note(1, promise(2, 5));
        one.note(2, promise(2, 9));
        other.note(1, promise(3, 1));
        other.hear(one.told());
        assert_eq!((other.of(1), other.of(2), other.of(3)), (Some(promise(3, 1)), Some(promise(2, 9)), None));
    }
}
