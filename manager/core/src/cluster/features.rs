//! Feature level of the cluster, which rises once all managers run a version that supports a higher one.
//!
//! Managers that joined by then hold nobody up: one whose program is older than the cluster's level is not promoted
//! (see [`crate::cluster::membership`]).

use crate::{
    Decision,
    state::{Change, Expect, ObjectId, State},
};
use proto::model::{
    Cluster, Node, Timestamp,
    cluster::{FEATURE_LEVEL, ROUTE_OPTIONS_LEVEL},
};

/// Raises the level to what the oldest manager understands.
pub fn decide(state: &State, now: Timestamp) -> Decision {
    let mut decision = Decision::default();
    let Some(cluster) = state.cluster() else { return decision };
    // Nothing is known of one that has not registered.
    let level = |node: &Node| node.description.as_ref().map_or(0, |said| said.feature_level);
    let oldest = state.managers().map(|manager| level(manager)).min().unwrap_or(0).min(FEATURE_LEVEL);
    if oldest > cluster.feature_level {
        let expect = Expect { object: ObjectId::Cluster, version: cluster.version };
        let mut raised = Cluster { feature_level: oldest, updated_at: now, ..Cluster::clone(cluster) };
        if cluster.spec.edge.traefik_labels
            && (cluster.feature_level + 1..=oldest).contains(&ROUTE_OPTIONS_LEVEL)
        {
            raised.basic_labels_until = Some(now);
        }
        decision.propose(Some(expect), [Change::PutCluster(Box::new(raised))]);
    }
    decision
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node};

    fn level(harness: &TestHarness) -> u32 {
        harness.state.cluster().unwrap().feature_level
    }

    #[test]
    fn the_level_rises_when_the_last_manager_runs_the_newer_program_and_never_falls() {
        let mut harness = TestHarness::new();
        let ids = [1, 2, 3].map(|n| harness.add(node(n).manager()));
        let set = |harness: &mut TestHarness, manager: usize, level: u32| {
            harness.edit_node(ids[manager], |node| node.description.as_mut().unwrap().feature_level = level);
        };
        harness.edit_cluster(|cluster| cluster.feature_level = FEATURE_LEVEL - 1);
        set(&mut harness, 2, FEATURE_LEVEL - 1);
        // Beyond what this program understands.
        set(&mut harness, 0, FEATURE_LEVEL + 1);
        harness.pass();
        assert_eq!(level(&harness), FEATURE_LEVEL - 1);
        set(&mut harness, 2, FEATURE_LEVEL);
        harness.pass();
        assert_eq!(level(&harness), FEATURE_LEVEL);
        set(&mut harness, 2, FEATURE_LEVEL - 1);
        harness.pass();
        assert_eq!(level(&harness), FEATURE_LEVEL);
    }

    #[test]
    fn a_manager_that_has_not_registered_and_workers_say_nothing() {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.feature_level = FEATURE_LEVEL - 1);
        harness.add(node(1));
        harness.pass();
        assert_eq!(level(&harness), FEATURE_LEVEL - 1);
        let manager = harness.add(node(2).manager());
        harness.edit_node(manager, |node| node.description = None);
        harness.pass();
        assert_eq!(level(&harness), FEATURE_LEVEL - 1);
    }
}
