//! Failure detector for the leader: when this manager last heard from one, which peers disconnected, and the
//! result of probing the leader.

use manager_core::cluster::elections::Leader;
use proto::model::NodeId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

/// The last sign of a leader, or of one who stands for election, and what has happened since. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct FailureDetector {
    noticed: Arc<Mutex<Noticed>>,
    /// Told when a manager has hung up.
    hung_up: Arc<Notify>,
}

#[derive(Debug)]
struct Noticed {
    heard: Instant,
    /// What came of asking the leader since it was heard.
    found: Option<LeaderProbe>,
    /// The managers that have connections open here, or had since the leader was heard.
    callers: BTreeMap<NodeId, usize>,
}

/// What came of asking the leader.
#[derive(Debug, Clone, Copy)]
pub(super) enum LeaderProbe {
    /// Since then it is known that its process is gone, or that it does not lead.
    Gone(Instant),
    /// It has not answered.
    Silent,
}

impl Default for Noticed {
    /// A manager that starts gives the leader time to be heard.
    fn default() -> Self {
        Self { heard: Instant::now(), found: None, callers: BTreeMap::new() }
    }
}

impl FailureDetector {
    fn noticed(&self) -> MutexGuard<'_, Noticed> {
        // Nothing that panics is done under the lock.
        self.noticed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that one was heard just now.
    pub fn heard(&self) {
        let mut noticed = self.noticed();
        noticed.heard = Instant::now();
        noticed.found = None;
        noticed.callers.retain(|_, connections| *connections > 0);
    }

    /// When that was.
    pub fn last(&self) -> Instant {
        self.noticed().heard
    }

    /// How long that is ago.
    pub fn silence(&self) -> Duration {
        self.last().elapsed()
    }

    /// Notes what came of asking the leader, unless one was heard after this moment.
    pub(super) fn found(&self, what: LeaderProbe, after: Instant) {
        let mut noticed = self.noticed();
        if noticed.heard <= after {
            noticed.found = Some(what);
        }
    }

    /// What is known of the leader, which is on this node.
    pub(super) fn of_leader(&self, node: NodeId) -> Leader {
        let noticed = self.noticed();
        match noticed.found {
            Some(LeaderProbe::Gone(at)) => Leader::Gone { since: at.elapsed() },
            Some(LeaderProbe::Silent) => Leader::Silent,
            None if noticed.callers.get(&node) == Some(&0) => Leader::HungUp,
            None => Leader::Heard,
        }
    }

    /// Notes that a manager has opened a connection, which lasts as long as what is returned.
    pub fn called_by(&self, node: NodeId) -> Call {
        *self.noticed().callers.entry(node).or_default() += 1;
        Call { node, signs: self.clone() }
    }

    /// Waits until a manager has hung up. One that did while nobody waited counts as well.
    pub(super) async fn hung_up(&self) {
        self.hung_up.notified().await;
    }
}

/// A connection of a manager.
#[derive(Debug)]
pub struct Call {
    node: NodeId,
    signs: FailureDetector,
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut noticed = self.signs.noticed();
        let Some(connections) = noticed.callers.get_mut(&self.node) else { return };
        *connections -= 1;
        if *connections == 0 {
            self.signs.hung_up.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_has_hung_up_once_none_of_its_connections_is_left() {
        let (signs, node, other) = (FailureDetector::default(), NodeId::from_bits(1), NodeId::from_bits(2));
        assert_eq!(signs.of_leader(node), Leader::Heard, "it may not have called yet");
        let calls = (signs.called_by(node), signs.called_by(node), signs.called_by(other));
        drop((calls.0, calls.2));
        assert_eq!(signs.of_leader(node), Leader::Heard);
        drop(calls.1);
        assert_eq!(signs.of_leader(node), Leader::HungUp);
        let _again = signs.called_by(node);
        assert_eq!(signs.of_leader(node), Leader::Heard);
    }

    #[test]
    fn what_is_found_of_a_leader_counts_until_one_is_heard() {
        let (signs, node, found) =
            (FailureDetector::default(), NodeId::from_bits(1), LeaderProbe::Gone(Instant::now()));
        signs.found(found, signs.last() - Duration::from_millis(1));
        assert_eq!(signs.of_leader(node), Leader::Heard, "one was heard after it was asked");
        signs.found(found, signs.last());
        assert!(matches!(signs.of_leader(node), Leader::Gone { .. }));
        signs.heard();
        assert_eq!(signs.of_leader(node), Leader::Heard);
    }
}
