//! Membership rules: which nodes may be promoted, demoted or removed, and which managers are Raft voters.
//!
//! A node's role is what people want; the consensus group follows. A change of roles is refused if it
//! would leave the group without a majority that can be reached, because nothing could be changed any
//! more after that, this mistake included.

use crate::{
    node_removal::{in_parts, orphans},
    state::{AuditEvent, Change, Expect, ObjectId, State, Transaction, derived::nodes::name_of},
};
use proto::model::{Node, NodeId, NodeState, Role, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// What is said of a node that has left.
pub const LEFT: &str = "left the cluster";

/// The label of workers that may become managers.
pub const MANAGER_LABEL: &str = "shoal.manager";

/// Says why a node's membership can't be changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Nobody would be left to hold the state.
    #[error("node {0} is the last manager: promote another node first (`shoal node promote`)")]
    LastManager(String),
    /// Fewer managers than a majority would be reachable.
    #[error(
        "the cluster would lose quorum without node {node}: {left} managers would remain, {reachable} \
         reachable and {needed} needed; restore the unreachable managers first, or demote one of them"
    )]
    QuorumLost {
        /// The node, as people know it.
        node: String,
        /// The managers left.
        left: usize,
        /// How many of these can be reached.
        reachable: usize,
        /// A majority of them.
        needed: usize,
    },
    /// It holds the state.
    #[error("node {0} is a manager: demote it first (`shoal node demote {0}`)")]
    IsManager(String),
    /// It was demoted, and is still leaving the consensus group.
    #[error("node {0} is still being demoted: try again in a moment")]
    IsLeaving(String),
    /// It may still run tasks.
    #[error(
        "node {0} is not down: run `shoal swarm leave` on it first, or remove it anyway with `shoal node rm --force {0}`"
    )]
    NotDown(String),
    /// Its program is too old to hold the state.
    #[error("node {node} runs a version of shoal that is too old to be a manager here: upgrade it first")]
    TooOld {
        /// The node, as people know it.
        node: String,
    },
    /// Nothing is known of its program.
    #[error("node {0} has not registered yet: start shoal on it first")]
    NeverRegistered(String),
}

/// Whether a worker may become a manager.
pub fn check_promotion(state: &State, node: &Node) -> Result<(), MembershipError> {
    let description = node.description.as_ref().filter(|_| node.has_registered());
    let description = description.ok_or_else(|| MembershipError::NeverRegistered(name_of(node)))?;
    let needed = state.cluster().map_or(0, |cluster| cluster.feature_level);
    match description.feature_level < needed {
        true => Err(MembershipError::TooOld { node: name_of(node) }),
        false => Ok(()),
    }
}

/// Whether a manager may become a worker, given the managers that can be reached now; and what that rests on: the others, of whom
/// somebody may demote one at the same moment.
pub fn check_demotion(
    state: &State,
    node: &Node,
    reachable: &BTreeSet<NodeId>,
) -> Result<Vec<Expect>, MembershipError> {
    let others: Vec<&Node> = managers(state).filter(|manager| manager.id != node.id).collect();
    if others.is_empty() {
        return Err(MembershipError::LastManager(name_of(node)));
    }
    let (left, needed) = (others.len(), others.len() / 2 + 1);
    let reachable = others.iter().filter(|manager| reachable.contains(&manager.id)).count();
    if reachable < needed {
        return Err(MembershipError::QuorumLost { node: name_of(node), left, reachable, needed });
    }
    let as_it_is = |manager: &&Node| Expect { object: ObjectId::Node(manager.id), version: manager.version };
    Ok(others.iter().map(as_it_is).collect())
}

/// Whether a node may be removed.
pub fn check_removal(node: &Node, force: bool) -> Result<(), MembershipError> {
    if node.spec.role == Role::Manager {
        return Err(MembershipError::IsManager(name_of(node)));
    }
    if node.manager.is_some() {
        return Err(MembershipError::IsLeaving(name_of(node)));
    }
    match node.status.state != NodeState::Down && !force {
        true => Err(MembershipError::NotDown(name_of(node))),
        false => Ok(()),
    }
}

/// Returns the audit event for a node that leaves; only once, although the node retries after a leader change.
pub fn record_of_leaving(state: &State, node: &Node, now: Timestamp) -> Option<Change> {
    let event = |at| AuditEvent::by_root(node, "Leave", format!("node {}", name_of(node)), at);
    // The event is committed together with the status, and has the same time.
    let earlier = event(node.status.since);
    let is_recorded =
        node.status.state == NodeState::Down && state.audit(0).any(|record| record.deed == earlier);
    (state.cluster().is_some() && !is_recorded).then(|| Change::Audit(Box::new(event(now))))
}

/// Gives up the tasks of a node that left and stops them itself: to be proposed in order.
pub fn departure(state: &State, node: &Node, now: Timestamp) -> Vec<Transaction> {
    in_parts(orphans(state, node, "its node left the cluster", now))
}

/// The managers that the consensus group is to consist of: raft ids and addresses, by node. A manager
/// whose agent has not told its address yet is not among them.
pub fn desired_voters(state: &State) -> BTreeMap<NodeId, (u64, String)> {
    managers(state)
        .filter_map(|node| {
            let manager = node.manager.as_ref()?;
            Some((node.id, (manager.raft_id, manager.addr.clone())))
        })
        .collect()
}

fn managers(state: &State) -> impl Iterator<Item = &Node> {
    state.nodes().map(AsRef::as_ref).filter(|node| node.spec.role == Role::Manager)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        node_removal::removal,
        testing::{TestHarness, node, service},
    };
    use proto::feature_level::FEATURE_LEVEL;
    use proto::model::TaskState;

    fn managers_bench(count: u32) -> (TestHarness, Vec<NodeId>) {
        let mut harness = TestHarness::new();
        let ids = (1..=count).map(|n| harness.add(node(n).manager())).collect();
        (harness, ids)
    }

    fn demote(harness: &TestHarness, node: NodeId, reachable: &[NodeId]) -> Result<(), MembershipError> {
        let reachable = reachable.iter().copied().collect();
        check_demotion(&harness.state, harness.state.node(node).unwrap(), &reachable).map(drop)
    }

    #[test]
    fn the_last_manager_stays() {
        let (harness, ids) = managers_bench(1);
        assert_eq!(demote(&harness, ids[0], &ids), Err(MembershipError::LastManager("node-1".into())));
    }

    #[test]
    fn a_demotion_that_loses_the_majority_is_refused() {
        let (harness, ids) = managers_bench(3);
        assert_eq!(demote(&harness, ids[0], &ids), Ok(()));
        let refused = demote(&harness, ids[0], &ids[..2]).unwrap_err();
        assert_eq!(
            refused,
            MembershipError::QuorumLost { node: "node-1".into(), left: 2, reachable: 1, needed: 2 }
        );
        // The one that can't be reached may go.
        assert_eq!(demote(&harness, ids[2], &ids[..2]), Ok(()));
    }

    #[test]
    fn a_node_with_too_old_a_program_is_not_promoted() {
        let mut harness = TestHarness::new();
        let old = harness.add(node(1));
        harness.edit_cluster(|cluster| cluster.feature_level = FEATURE_LEVEL + 1);
        let refused = check_promotion(&harness.state, harness.state.node(old).unwrap());
        assert_eq!(refused, Err(MembershipError::TooOld { node: "node-1".into() }));
    }

    #[test]
    fn a_node_that_has_only_joined_is_not_taken_for_too_old() {
        let mut harness = TestHarness::new();
        let joined = harness.add(node(1));
        harness.edit_node(joined, |node| node.description.as_mut().unwrap().feature_level = 0);
        let rejected = check_promotion(&harness.state, harness.state.node(joined).unwrap());
        assert_eq!(rejected, Err(MembershipError::NeverRegistered("node-1".into())));
    }

    #[test]
    fn only_a_worker_that_is_down_is_removed_without_force() {
        let (mut harness, managers) = managers_bench(1);
        let worker = harness.add(node(2));
        let check = |id, force| check_removal(harness.state.node(id).unwrap(), force);
        assert_eq!(check(managers[0], true), Err(MembershipError::IsManager("node-1".into())));
        assert_eq!(check(worker, false), Err(MembershipError::NotDown("node-2".into())));
        assert_eq!(check(worker, true), Ok(()));
    }

    #[test]
    fn a_removed_node_releases_what_its_tasks_held() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let web = harness.create(service("web").replicas(1).host_port(80));
        harness.settle();
        for transaction in removal(&harness.state, harness.state.node(first).unwrap(), harness.now) {
            harness.apply(&transaction);
        }
        assert!(harness.state.node(first).is_none());
        harness.add(node(2));
        harness.settle();
        let mut states = harness.states(web);
        states.sort();
        assert_eq!(states, [TaskState::Running, TaskState::Orphaned]);
    }

    #[test]
    fn a_node_that_left_runs_nothing_and_its_tasks_are_made_elsewhere() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let web = harness.create(service("web").replicas(1));
        harness.settle();
        harness.edit_node(first, |node| node.status.state = NodeState::Down);
        for transaction in departure(&harness.state, harness.state.node(first).unwrap(), harness.now) {
            harness.apply(&transaction);
        }
        assert_eq!(harness.states(web), [TaskState::Orphaned]);
        harness.add(node(2));
        harness.settle();
        assert!(harness.states(web).contains(&TaskState::Running));
    }

    #[test]
    fn a_node_that_leaves_is_written_down_once() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        let record = |harness: &TestHarness| {
            record_of_leaving(&harness.state, harness.state.node(id).unwrap(), harness.now)
        };
        let deed = AuditEvent {
            at: harness.now,
            who: "root".into(),
            from: "node node-1".into(),
            call: "Leave".into(),
            objects: vec!["node node-1".into()],
        };
        assert_eq!(record(&harness), Some(Change::Audit(Box::new(deed))));
        let now = harness.now;
        harness.edit_node(id, |node| (node.status.state, node.status.since) = (NodeState::Down, now));
        let event = record(&harness).expect("a node that is down has not left yet");
        harness.change(event);
        harness.now = now + std::time::Duration::from_secs(1);
        assert_eq!(record(&harness), None, "it asks again");
    }

    #[test]
    fn managers_vote_once_their_address_is_known() {
        let (mut harness, ids) = managers_bench(2);
        harness.edit_node(ids[1], |node| node.manager = None);
        assert_eq!(desired_voters(&harness.state).into_keys().collect::<Vec<_>>(), [ids[0]]);
    }
}
