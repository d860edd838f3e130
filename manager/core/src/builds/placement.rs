//! Selection of the node that builds for a stack.

use crate::{
    queries::placement::{first_unmet, runs_platform},
    state::State,
};
use proto::model::{Availability, Node, NodeId, NodeState, Platform, Role};

/// The maximum number of nodes that an error lists.
const NODES_LISTED: usize = 5;

/// No node can run a build.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum NoBuilder {
    #[error(
        "no node matches the build constraints ({constraints}): label a node, or change them with `shoal swarm update --build-constraint`"
    )]
    NoMatch { constraints: String },
    #[error(
        "no node that matches the build constraints ({constraints}) is available: {reasons}; check `shoal node ls`"
    )]
    Unavailable { constraints: String, reasons: String },
}

/// Returns the node that builds for `stack`: the manager that received the request if it matches the build constraints, and
/// otherwise a matching node. Rendezvous hashing keeps a stack on one node, with its cache, while other nodes come and go.
///
/// Nodes that run `platform` come first; if it is empty, those with the receiver's platform do. Without constraints, only
/// managers are candidates, because a builder sees the source and the secrets. If no candidate runs the platform, another one
/// builds: a Dockerfile that only copies or cross-compiles needs none.
pub fn select(state: &State, receiver: NodeId, stack: &str, platform: &str) -> Result<NodeId, NoBuilder> {
    let Some(cluster) = state.cluster() else { return Ok(receiver) };
    let constraints = &cluster.spec.build_constraints;
    let matches = |node: &Node| {
        if constraints.is_empty() {
            node.id == receiver || node.spec.role == Role::Manager
        } else {
            first_unmet(node, constraints).is_none()
        }
    };
    let platform = wanted_platform(state, receiver, platform);
    let fits = |node: &Node| platform.as_ref().is_none_or(|platform| runs_platform(node, platform));
    let matching = || state.nodes().filter(|node| matches(node));
    let available = matching().filter(|node| node.id == receiver || obstacle(node).is_none());
    if let Some(node) =
        available.max_by_key(|node| (fits(node), node.id == receiver, score(stack, node.id), node.id))
    {
        return Ok(node.id);
    }
    if constraints.is_empty() {
        return Ok(receiver);
    }
    let constraints = constraints.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let reasons: Vec<String> = matching()
        .filter_map(|node| Some(format!("{} {}", hostname(node), obstacle(node)?)))
        .take(NODES_LISTED)
        .collect();
    if reasons.is_empty() {
        return Err(NoBuilder::NoMatch { constraints });
    }
    Err(NoBuilder::Unavailable { constraints, reasons: reasons.join(", ") })
}

/// Returns the requested platform without its variant, which nodes do not report, or else the receiver's. Returns `None` for an
/// invalid one, which the builder reports.
fn wanted_platform(state: &State, receiver: NodeId, requested: &str) -> Option<Platform> {
    match requested.split('/').collect::<Vec<_>>()[..] {
        [] | [""] | ["linux"] => {
            let receiver = state.node(receiver)?.description.as_ref()?;
            Some(Platform { os: receiver.os.clone(), arch: Some(receiver.arch.clone()) })
        }
        [arch] => format!("linux/{arch}").parse().ok(),
        [os, arch, ..] => format!("{os}/{arch}").parse().ok(),
    }
}

/// Returns a node's hostname, or its ID if it has not registered.
pub fn hostname(node: &Node) -> String {
    node.description.as_ref().map_or_else(|| node.id.to_string(), |description| description.hostname.clone())
}

/// Returns the reason why a node cannot build.
fn obstacle(node: &Node) -> Option<&'static str> {
    if node.status.state != NodeState::Ready {
        Some("is down")
    } else if node.spec.availability == Availability::Drain {
        Some("is drained")
    } else if node.is_shutting_down() {
        Some("is shutting down")
    } else if !node.has_registered() {
        Some("has not registered yet")
    } else {
        None
    }
}

/// FNV-1a with a final mix. Managers of all versions must compute the same scores.
fn score(stack: &str, node: NodeId) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    let hash = format!("{node}/{stack}").bytes().fold(0xcbf2_9ce4_8422_2325, step);
    let hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{NodeBuilder, TestHarness, node};
    use std::collections::BTreeSet;

    fn constrain(harness: &mut TestHarness, constraint: &str) {
        harness.edit_cluster(|cluster| cluster.spec.build_constraints = vec![constraint.parse().unwrap()]);
    }

    #[test]
    fn the_receiving_manager_builds_unless_the_constraints_exclude_it() {
        let mut harness = TestHarness::new();
        let manager = harness.add(node(1).manager().label("build", "yes"));
        let worker = harness.add(node(2).label("build", "yes"));
        assert_eq!(select(&harness.state, manager, "shop", ""), Ok(manager));
        constrain(&mut harness, "node.labels.build==yes");
        assert_eq!(select(&harness.state, manager, "shop", ""), Ok(manager));
        constrain(&mut harness, "node.role==worker");
        assert_eq!(select(&harness.state, manager, "shop", ""), Ok(worker));
    }

    #[test]
    fn stacks_are_spread_and_move_only_if_their_node_becomes_unavailable() {
        let mut harness = TestHarness::new();
        let manager = harness.add(node(1).manager());
        let workers = [2, 3, 4].map(|number| harness.add(node(number)));
        constrain(&mut harness, "node.role==worker");
        let builders = |harness: &TestHarness| -> Vec<NodeId> {
            (0..60)
                .map(|stack| select(&harness.state, manager, &format!("stack{stack}"), "").unwrap())
                .collect()
        };
        let before = builders(&harness);
        assert_eq!(before.iter().copied().collect::<BTreeSet<_>>(), BTreeSet::from(workers));
        harness.edit_node(workers[0], |node| node.spec.availability = Availability::Drain);
        for (before, after) in before.into_iter().zip(builders(&harness)) {
            assert_eq!(before == after, before != workers[0]);
        }
    }

    fn add_arm64(harness: &mut TestHarness, node: NodeBuilder) -> NodeId {
        let id = harness.add(node);
        harness.edit_node(id, |node| node.description.as_mut().unwrap().arch = "arm64".into());
        id
    }

    #[test]
    fn a_build_goes_to_a_matching_node_of_its_platform() {
        let mut harness = TestHarness::new();
        let manager = harness.add(node(1).manager());
        let (amd64, arm64) = (harness.add(node(2)), add_arm64(&mut harness, node(3)));
        constrain(&mut harness, "node.role==worker");
        for stack in (0..20).map(|stack| format!("stack{stack}")) {
            for platform in ["", "linux", "linux/amd64", "linux/amd64/v2", "linux/386"] {
                assert_eq!(select(&harness.state, manager, &stack, platform), Ok(amd64), "{platform}");
            }
            for platform in ["linux/arm64", "aarch64", "linux/arm/v7"] {
                assert_eq!(select(&harness.state, manager, &stack, platform), Ok(arm64), "{platform}");
            }
        }
        constrain(&mut harness, "node.platform.os==linux");
        assert_eq!(select(&harness.state, manager, "shop", "linux/arm64"), Ok(arm64));
        assert_eq!(select(&harness.state, manager, "shop", "linux/riscv64"), Ok(manager));
    }

    #[test]
    fn without_constraints_only_a_manager_builds_for_another_platform() {
        let mut harness = TestHarness::new();
        let manager = harness.add(node(1).manager());
        add_arm64(&mut harness, node(2));
        assert_eq!(select(&harness.state, manager, "shop", "linux/arm64"), Ok(manager));
        let arm64 = add_arm64(&mut harness, node(3).manager());
        assert_eq!(select(&harness.state, manager, "shop", "linux/arm64"), Ok(arm64));
        harness.edit_node(arm64, |node| node.spec.availability = Availability::Drain);
        assert_eq!(select(&harness.state, manager, "shop", "linux/arm64"), Ok(manager));
    }

    #[test]
    fn the_error_gives_the_reason_why_no_node_can_build() {
        let mut harness = TestHarness::new();
        let manager = harness.add(node(1).manager());
        constrain(&mut harness, "node.role==worker");
        assert!(matches!(select(&harness.state, manager, "", ""), Err(NoBuilder::NoMatch { .. })));
        let [drained, new] = [2, 3].map(|number| harness.add(node(number)));
        harness.edit_node(drained, |node| node.spec.availability = Availability::Drain);
        harness.edit_node(new, |node| node.description.as_mut().unwrap().feature_level = 0);
        assert_eq!(
            select(&harness.state, manager, "", "").unwrap_err().to_string(),
            "no node that matches the build constraints (node.role==worker) is available: node-2 is drained, \
             node-3 has not registered yet; check `shoal node ls`"
        );
    }
}
