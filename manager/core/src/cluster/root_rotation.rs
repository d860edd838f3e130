//! Root CA rotation: replaces the cluster's root certificate without downtime.
//!
//! ```text
//! begin:  the new root signs all new certificates; nodes are told to trust both, then get themselves a certificate by it
//! end:    every node has one; the old root goes, and the join tokens that name it
//! ```
//!
//! A node that is up is always waited for: without a certificate by the new root it could not speak to anybody any more. So is a
//! member of the managers' group, which counts there whether it can be reached or not; to demote it is to give it up. Any other
//! one that is down is waited for until the deadline, and has to be joined again if it comes back later.
//!
//! The incoming root may give way to another one on the way: what either signs is shown with what the outgoing root has signed for
//! it, and that one all nodes trust until the end.

use crate::{
    Decision,
    cluster::{
        backups,
        signers::{self, SignersError},
    },
    encryption,
    liveness::{CALL_TIME_MAX, node_as_seen},
    state::{Change, State, Transaction},
};
use proto::model::{Cluster, Node, NodeState, NodeStatus, RootRotation, Timestamp};
use std::{sync::Arc, time::Duration};

/// How long nodes that are down are waited for, if nothing else is asked for.
pub const PATIENCE: Duration = Duration::from_secs(24 * 3600);

/// What people see of a node that was left behind.
const LEFT_BEHIND: &str =
    "it was offline during a root CA rotation: run `shoal swarm leave --force` on it, then join it again";

/// Says why the root can't be rotated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RootRotationError {
    /// There would be nobody who signs.
    #[error(transparent)]
    Signers(#[from] SignersError),
    /// It is being made.
    #[error("the cluster is initializing; try again")]
    NoCluster,
}

/// How far a rotation is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// How many nodes have a certificate by the new root.
    pub renewed: usize,
    /// The names of those that are up and have none.
    pub waiting: Vec<String>,
    /// The names of those that are down and have none.
    pub down: Vec<String>,
}

/// Begins a rotation, and one of the WireGuard keys, which the old certificates vouched for. Returns `None` if one is in progress
/// and `replaces` is not set.
pub fn begin(
    state: &State,
    rotation: RootRotation,
    replaces: bool,
) -> Result<Option<Transaction>, RootRotationError> {
    let cluster = state.cluster().ok_or(RootRotationError::NoCluster)?;
    if cluster.root_rotation.is_some() && !replaces {
        return Ok(None);
    }
    let now = rotation.began_at;
    let mut changed = Cluster { root_rotation: Some(rotation), ..Cluster::clone(cluster) };
    if changed.encryption.is_some() {
        changed.spec.data_path.key_epoch = encryption::next_key_epoch(cluster.spec.data_path.key_epoch, now);
    }
    signers::check(&changed, &cluster.spec)?;
    Ok(Some(Transaction::of_cluster(changed, now)))
}

/// Changes how long a rotation that is under way waits for nodes that are down; `None` if there is none.
pub fn set_deadline(state: &State, now: Timestamp, deadline: Timestamp) -> Option<Transaction> {
    let mut changed = Cluster::clone(state.cluster()?);
    changed.root_rotation.as_mut()?.deadline = deadline;
    Some(Transaction::of_cluster(changed, now))
}

/// How far the rotation is, if one is under way.
pub fn progress(state: &State) -> Option<Progress> {
    let rotation = state.cluster()?.root_rotation.as_ref()?;
    let (waiting, down): (Vec<_>, Vec<_>) =
        without_new(state, rotation).partition(|node| node.status.state == NodeState::Ready);
    let names = |nodes: Vec<&Arc<Node>>| nodes.into_iter().map(|node| name(node)).collect();
    let renewed = state.nodes().count() - waiting.len() - down.len();
    Some(Progress { renewed, waiting: names(waiting), down: names(down) })
}

/// Ends the rotation once nobody is waited for.
pub fn decide(state: &State, now: Timestamp, leader_since: Timestamp) -> Decision {
    let mut decision = Decision::default();
    let Some(cluster) = state.cluster() else { return decision };
    let Some(rotation) = &cluster.root_rotation else { return decision };
    let waiting: Vec<&Arc<Node>> = without_new(state, rotation).collect();
    if waiting.iter().any(|node| node.status.state == NodeState::Ready || node.manager.is_some()) {
        return decision;
    }
    let deadline = match rotation.deadline < leader_since {
        // While nobody led, nobody could come.
        true => leader_since + CALL_TIME_MAX,
        false => rotation.deadline,
    };
    if !waiting.is_empty() && now < deadline {
        decision.wake(deadline);
        return decision;
    }
    let left_behind = waiting.iter().map(|node| {
        let status = NodeStatus { message: LEFT_BEHIND.to_owned(), ..node.status.clone() };
        Change::SetNodeStatus { node: node.id, status }
    });
    let ended = Transaction::of_cluster(ended(cluster, rotation, now), now);
    let changes: Vec<Change> = ended.changes.into_iter().chain(left_behind).collect();
    decision.propose(ended.expect.into_iter().chain(waiting.iter().map(|node| node_as_seen(node))), changes);
    decision
}

/// The cluster with the new root alone.
fn ended(cluster: &Cluster, rotation: &RootRotation, now: Timestamp) -> Cluster {
    let mut ended = Cluster {
        root_ca: rotation.root_ca.clone(),
        join_tokens: rotation.join_tokens.clone(),
        // They name the old root too.
        grants: Vec::new(),
        root_rotation: None,
        ..cluster.clone()
    };
    // Restored from an earlier backup the cluster would have the old root, which no node trusts any more.
    if backups::next_at(cluster).is_some() && !cluster.backups.key.is_empty() {
        backups::set_due(&mut ended, now);
    }
    ended
}

/// The nodes that have no certificate by the new root yet, or do not trust it.
fn without_new<'a>(state: &'a State, rotation: &'a RootRotation) -> impl Iterator<Item = &'a Arc<Node>> {
    let issuer = |node: &'a Node| node.description.as_ref().map(|said| &said.certificate_issuer);
    state.nodes().filter(move |node| issuer(node) != Some(&rotation.key_id))
}

fn name(node: &Node) -> String {
    let named = node.description.as_ref().map(|said| said.hostname.clone());
    named.filter(|name| !name.is_empty()).unwrap_or_else(|| node.id.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node};
    use proto::model::{JoinTokens, ManagerStatus, NodeId, RootCa};

    const HOUR: Duration = Duration::from_secs(3600);

    fn rotation(now: Timestamp) -> RootRotation {
        RootRotation {
            root_ca: RootCa { cert_pem: "new root".into(), key_pem: "key".into() },
            key_id: "new".into(),
            cross_pem: "cross".into(),
            join_tokens: JoinTokens { worker: "new worker".into(), manager: "new manager".into() },
            began_at: now,
            deadline: now + HOUR,
        }
    }

    /// Three nodes, and a rotation that has just begun.
    fn rotating() -> (TestHarness, [NodeId; 3]) {
        let mut harness = TestHarness::new();
        let nodes = [node(1).manager(), node(2), node(3)].map(|node| harness.add(node));
        harness.edit_cluster(|cluster| cluster.root_ca.cert_pem = "old root".into());
        let begun = begin(&harness.state, rotation(harness.now), false).unwrap().unwrap();
        harness.apply(&begun);
        (harness, nodes)
    }

    #[test]
    fn a_rotation_replaces_the_wireguard_keys_only_in_an_encrypted_cluster() {
        let (mut harness, _) = rotating();
        assert!(harness.state.cluster().unwrap().spec.data_path.is_default());
        let now = harness.now;
        harness.edit_cluster(|cluster| {
            cluster.spec.data_path.encrypted = true;
            cluster.encryption = encryption::at_init(&cluster.spec.data_path, now);
        });
        let begun = begin(&harness.state, rotation(now), true).unwrap().unwrap();
        harness.apply(&begun);
        assert!(harness.state.cluster().unwrap().spec.data_path.key_epoch > 0);
    }

    fn renew(harness: &mut TestHarness, node: NodeId) {
        harness.edit_node(node, |node| node.description.as_mut().unwrap().certificate_issuer = "new".into());
    }

    /// What the cluster's root is after the rule was asked once more.
    fn root(harness: &mut TestHarness) -> String {
        let now = harness.now;
        harness.decide(|state, _, _| decide(state, now, Timestamp(0)));
        harness.state.cluster().unwrap().root_ca.cert_pem.clone()
    }

    #[test]
    fn the_new_root_takes_over_when_the_last_node_has_a_certificate_by_it() {
        let (mut harness, nodes) = rotating();
        for node in nodes {
            assert_eq!(root(&mut harness), "old root");
            assert_eq!(harness.state.cluster().unwrap().trusted_roots(), "new root\nold root");
            renew(&mut harness, node);
        }
        assert_eq!(root(&mut harness), "new root");
        let cluster = harness.state.cluster().unwrap();
        assert_eq!((cluster.trusted_roots().as_str(), &cluster.root_rotation), ("new root", &None));
        assert_eq!(cluster.join_tokens.worker, "new worker");
    }

    #[test]
    fn a_node_that_is_up_is_waited_for_without_end_and_one_that_is_down_until_the_deadline() {
        let (mut harness, [one, two, three]) = rotating();
        renew(&mut harness, one);
        harness.edit_node(three, |node| node.status.state = NodeState::Down);
        harness.now = harness.now + 2 * HOUR;
        assert_eq!(root(&mut harness), "old root");
        let expected = Progress { renewed: 1, waiting: vec!["node-2".into()], down: vec!["node-3".into()] };
        assert_eq!(progress(&harness.state), Some(expected));
        renew(&mut harness, two);
        let later = set_deadline(&harness.state, harness.now, harness.now + HOUR).unwrap();
        harness.apply(&later);
        assert_eq!(root(&mut harness), "old root");
        harness.now = harness.now + HOUR;
        let back = harness.now + Duration::from_millis(1);
        assert!(decide(&harness.state, back, back).transactions.is_empty(), "it could not come before");
        let member = ManagerStatus { raft_id: 3, addr: "node-3:2377".into() };
        harness.edit_node(three, |node| node.manager = Some(member));
        assert_eq!(root(&mut harness), "old root", "the group can't do without its members");
        harness.edit_node(three, |node| node.manager = None);
        assert_eq!(root(&mut harness), "new root");
        let status = &harness.state.node(three).unwrap().status;
        assert!(status.state == NodeState::Down && status.message.contains("join it again"), "{status:?}");
    }

    #[test]
    fn a_second_rotation_joins_the_first() {
        let (harness, _) = rotating();
        assert_eq!(begin(&harness.state, rotation(harness.now + HOUR), false), Ok(None));
    }

    #[test]
    fn another_incoming_root_takes_the_place_of_the_first_if_that_is_asked_for() {
        let (mut harness, _) = rotating();
        let mut other = rotation(harness.now);
        other.root_ca.cert_pem = "other root".into();
        let replaced = begin(&harness.state, other, true).unwrap().unwrap();
        harness.apply(&replaced);
        assert_eq!(harness.state.cluster().unwrap().trusted_roots(), "other root\nold root");
    }

    #[test]
    fn a_backup_is_made_as_soon_as_the_old_root_is_gone() {
        let (mut harness, nodes) = rotating();
        harness.edit_cluster(|cluster| cluster.backups.key = "key".into());
        nodes.into_iter().for_each(|node| renew(&mut harness, node));
        root(&mut harness);
        assert_eq!(harness.state.cluster().unwrap().backups.last_at, Some(harness.now));
    }
}
