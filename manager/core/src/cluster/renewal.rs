//! Renewal policy for expired certificates: which of them a node may still exchange for a new one.
//!
//! No time is too long: the whole cluster may have been off, and a node's key says who it is however old it is. What has to end is
//! the use of older copies of its disk. So each renewal ends that of all certificates before the one that was shown: once they
//! are over they get nobody another one. That one itself still counts, since the answer may be lost. Of a node that is removed none does.

use crate::state::{Change, Expect, ObjectId, State, Transaction};
use proto::model::{Node, NodeId, Timestamp};

/// Says that a certificate that has ended is not the node's last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the certificate of node {0} has expired and newer ones were issued to it, so its disk is an older \
     copy: run `shoal swarm leave --force` on it, then join it again"
)]
pub struct Outdated(NodeId);

/// Whether a certificate that was issued at a time, and has ended, gets its node another one.
pub fn check(state: &State, node: NodeId, issued: Timestamp) -> Result<(), Outdated> {
    let from = state.node(node).and_then(|node| node.renewable_from);
    if from.is_some_and(|from| issued < from) { Err(Outdated(node)) } else { Ok(()) }
}

/// Notes that a node has shown the certificate issued at one time and is given that of another; `None` if there is nothing to
/// note, or there is no cluster yet.
pub fn noted(state: &State, node: NodeId, shown: Timestamp, given: Timestamp) -> Option<Transaction> {
    state.cluster()?;
    let known = state.node(node)?;
    // One that a leader issued whose clock was ahead is later than the one after it.
    let renewable_from = Some(shown.min(given));
    (known.renewable_from != renewable_from).then(|| Transaction {
        expect: vec![Expect { object: ObjectId::Node(node), version: known.version }],
        changes: vec![Change::PutNode(Box::new(Node { renewable_from, ..Node::clone(known) }))],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node};

    const ONE: NodeId = NodeId::from_bits(1);

    /// A cluster whose node has renewed its certificate so often, by the times at which they were issued.
    fn after(issued: &[i64]) -> TestHarness {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        for pair in issued.windows(2) {
            if let Some(noted) = noted(&harness.state, ONE, Timestamp(pair[0]), Timestamp(pair[1])) {
                harness.apply(&noted);
            }
        }
        harness
    }

    fn counts(harness: &TestHarness, issued: i64) -> bool {
        check(&harness.state, ONE, Timestamp(issued)).is_ok()
    }

    #[test]
    fn the_last_certificate_gets_another_one_for_ever_and_those_of_older_copies_do_not() {
        assert!(counts(&after(&[10]), 10), "it has had no other");
        let harness = after(&[10, 20, 30]);
        assert!(counts(&harness, 30));
        assert!(counts(&harness, 20), "the answer may have been lost");
        assert!(!counts(&harness, 10));
        assert_eq!(noted(&harness.state, ONE, Timestamp(20), Timestamp(40)), None, "it asks again");
    }

    #[test]
    fn a_leader_whose_clock_was_ahead_does_not_end_what_comes_after_it() {
        let harness = after(&[10, 9_000, 30]);
        assert!(counts(&harness, 30) && !counts(&harness, 10));
        assert!(counts(&after(&[10, 9_000, 30, 40]), 40));
    }
}
