//! Fencing of removed managers: decides who may act as a manager in the Raft group.
//!
//! A certificate outlives the membership it was made for: a manager that was let go while it was off would stand for
//! election with it when it comes back, under any number it likes. So the cluster keeps of each node the last number under which
//! the group has let it go, and when its certificates as a manager became void. Nothing is kept of a node that always was what
//! it is, and certificates are issued later than what voids those before: so a member that lags behind refuses no newcomer.

use crate::state::{State, Transaction};
use proto::model::{Cluster, NodeId, RemovedMember, Role, Timestamp};
use std::time::Duration;

/// How far the clocks of managers may be apart, of which one issues a certificate and another lets its node go.
const CLOCKS_APART_MAX: Duration = Duration::from_secs(300);

/// Why nobody listens to a manager.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fenced {
    /// Its certificate is another node's.
    #[error("node {0} sent a Raft message with a Raft ID that is not its own")]
    Foreign(NodeId),
    /// It is no member any more.
    #[error("node {0} is no longer a manager: it was removed from the Raft membership")]
    LetGo(NodeId),
    /// It was made for an earlier membership.
    #[error(
        "node {0} presented a certificate issued before its last demotion or before --force-new-cluster: \
         it must renew the certificate"
    )]
    Void(NodeId),
}

/// Whether a node may speak in the group. `incarnation` is the one it speaks for; `None` if the number is not the node's.
pub fn check(state: &State, node: NodeId, incarnation: Option<u32>) -> Result<(), Fenced> {
    let incarnation = incarnation.ok_or(Fenced::Foreign(node))?;
    // One that was removed never comes back by this name; one that is unknown may be a newcomer that this member has not heard of.
    let is_removed = || state.node(node).is_none();
    match let_go_of(state, node).is_some_and(|last| Some(incarnation) <= last.incarnation || is_removed()) {
        true => Err(Fenced::LetGo(node)),
        false => Ok(()),
    }
}

/// Whether a certificate that was issued at a time still makes its node a manager.
pub fn check_certificate(state: &State, node: NodeId, issued: Timestamp) -> Result<(), Fenced> {
    match valid_from(state, node).is_some_and(|from| issued < from) {
        // It was removed, and nothing that it could renew would help.
        true if state.node(node).is_none() => Err(Fenced::LetGo(node)),
        true => Err(Fenced::Void(node)),
        false => Ok(()),
    }
}

/// The earliest time of issue that a new certificate of a manager may bear, a whole second as certificates have them; `None` if
/// any is good. It may lie a little ahead: a certificate that is issued now then has to bear it all the same. Members that lag
/// behind may still know the node as the worker that the founding made of it.
pub fn issued_from(state: &State, node: NodeId) -> Option<Timestamp> {
    let founded = state.cluster()?.generation.since;
    let_go_of(state, node).and_then(|last| last.at).max(founded).map(later_than)
}

/// The earliest time of issue with which a manager's certificate of this node is good; `None` if any is.
fn valid_from(state: &State, node: NodeId) -> Option<Timestamp> {
    // Who has gone on alone still shows what it had before. All others were made workers.
    let has_gone_on =
        state.node(node).is_some_and(|node| node.manager.is_some() || node.spec.role == Role::Manager);
    let founded = state.cluster()?.generation.since.filter(|_| !has_gone_on);
    let_go_of(state, node).and_then(|last| last.at).max(founded).map(later_than)
}

fn later_than(void: Timestamp) -> Timestamp {
    Timestamp(((void + CLOCKS_APART_MAX).0 / 1000 + 1) * 1000)
}

fn let_go_of(state: &State, node: NodeId) -> Option<RemovedMember> {
    state.cluster()?.let_go.get(&node).copied()
}

/// Notes that the group has let an incarnation of a node go; `None` if that is known, or there is no cluster yet.
pub fn let_go(state: &State, node: NodeId, incarnation: u32, now: Timestamp) -> Option<Transaction> {
    check(state, node, Some(incarnation)).ok()?;
    // One that lost its log stays a manager, and enters the group again by the certificate it has.
    let is_manager = state.node(node).is_some_and(|node| node.spec.role == Role::Manager);
    let before = let_go_of(state, node).and_then(|last| last.at);
    let at = if is_manager { before } else { Some(now) };
    noted(state, node, RemovedMember { incarnation: Some(incarnation), at }, now)
}

/// Notes that a node is to be no manager any more, which never came to be a member of the group; `None` if there is no
/// cluster yet.
pub fn dismissed(state: &State, node: NodeId, now: Timestamp) -> Option<Transaction> {
    let incarnation = let_go_of(state, node).and_then(|last| last.incarnation);
    noted(state, node, RemovedMember { incarnation, at: Some(now) }, now)
}

fn noted(state: &State, node: NodeId, let_go: RemovedMember, now: Timestamp) -> Option<Transaction> {
    let cluster = state.cluster()?;
    let mut changed = Cluster::clone(cluster);
    changed.let_go.insert(node, let_go);
    Some(Transaction::of_cluster(changed, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node};
    use proto::model::Generation;

    const ONE: NodeId = NodeId::from_bits(1);
    const TWO: NodeId = NodeId::from_bits(2);

    #[test]
    fn a_manager_that_was_let_go_is_heard_again_only_as_a_new_member() {
        let mut harness = TestHarness::new();
        assert_eq!(check(&harness.state, ONE, Some(1)), Ok(()), "nothing is known of it");
        harness.add(node(1));
        let noted = let_go(&harness.state, ONE, 1, harness.now).unwrap();
        harness.apply(&noted);
        assert_eq!(check(&harness.state, ONE, Some(0)), Err(Fenced::LetGo(ONE)));
        assert_eq!(check(&harness.state, ONE, Some(1)), Err(Fenced::LetGo(ONE)));
        assert_eq!(check(&harness.state, ONE, Some(2)), Ok(()));
        assert_eq!(check(&harness.state, TWO, Some(1)), Ok(()));
        assert_eq!(let_go(&harness.state, ONE, 0, harness.now), None, "a later one is noted already");
        harness.remove_node(ONE);
        assert_eq!(check(&harness.state, ONE, Some(2)), Err(Fenced::LetGo(ONE)), "its name is used up");
    }

    #[test]
    fn a_certificate_does_not_outlive_the_membership_it_was_made_for() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let issued = harness.now;
        assert_eq!(check_certificate(&harness.state, ONE, issued), Ok(()));
        harness.run_for(Duration::from_secs(3600));
        let noted = let_go(&harness.state, ONE, 1, harness.now).unwrap();
        harness.apply(&noted);
        assert_eq!(check_certificate(&harness.state, ONE, issued), Err(Fenced::Void(ONE)));
        // Promoted at once, by a manager whose clock is behind.
        let anew = issued_from(&harness.state, ONE).unwrap();
        assert!(anew > harness.now + CLOCKS_APART_MAX);
        assert_eq!(check_certificate(&harness.state, ONE, anew), Ok(()));
        assert_eq!(check_certificate(&harness.state, TWO, issued), Ok(()), "nothing is known of it");
        harness.remove_node(ONE);
        assert_eq!(check_certificate(&harness.state, ONE, issued), Err(Fenced::LetGo(ONE)));
    }

    #[test]
    fn a_manager_that_lost_its_log_keeps_its_certificate() {
        let mut harness = TestHarness::new();
        harness.add(node(1).manager());
        let noted = let_go(&harness.state, ONE, 1, harness.now).unwrap();
        harness.apply(&noted);
        assert_eq!(check(&harness.state, ONE, Some(1)), Err(Fenced::LetGo(ONE)));
        assert_eq!(check_certificate(&harness.state, ONE, Timestamp(0)), Ok(()));
    }

    #[test]
    fn who_was_promoted_and_never_entered_the_group_is_not_heard_after_its_demotion() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let noted = dismissed(&harness.state, ONE, harness.now).unwrap();
        harness.apply(&noted);
        assert_eq!(check_certificate(&harness.state, ONE, harness.now), Err(Fenced::Void(ONE)));
        harness.remove_node(ONE);
        assert_eq!(check(&harness.state, ONE, Some(0)), Err(Fenced::LetGo(ONE)));
    }

    #[test]
    fn nobody_speaks_under_the_number_of_another_node() {
        assert_eq!(check(&TestHarness::new().state, ONE, None), Err(Fenced::Foreign(ONE)));
    }

    #[test]
    fn who_is_promoted_after_a_founding_is_heard_by_a_member_that_knows_the_founding_only() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let now = harness.now;
        harness.edit_cluster(|cluster| {
            cluster.generation = Generation { number: 2, since: Some(now), ..Generation::default() }
        });
        let founding = harness.state.clone();
        harness.edit_node(ONE, |node| node.spec.role = Role::Manager);
        let issued = issued_from(&harness.state, ONE).unwrap();
        assert_eq!(check_certificate(&founding, ONE, issued), Ok(()));
        assert_eq!(check_certificate(&founding, ONE, now), Err(Fenced::Void(ONE)));
    }
}
