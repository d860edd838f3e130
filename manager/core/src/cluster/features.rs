//! Feature level of the cluster, which rises once all managers run a version that supports a higher one.
//!
//! Managers that joined by then hold nobody up: one whose program is older than the cluster's level is not promoted
//! (see [`crate::cluster::membership`]).

use crate::{
    Decision,
    state::{Change, Expect, ObjectId, State, Transaction},
};
use proto::{
    feature_level::{FEATURE_LEVEL, PREVIOUS_LEVEL},
    model::{Cluster, Node, Timestamp},
};

/// Returns the transaction that migrates the state of an older release, which the leader commits before anything else. No older
/// manager can have voted for this leader.
pub fn migration(state: &State) -> Option<Transaction> {
    let cluster = state.cluster().filter(|cluster| cluster.feature_level < PREVIOUS_LEVEL)?;
    let raised = Cluster { feature_level: PREVIOUS_LEVEL, ..Cluster::clone(cluster) };
    Some(Transaction::of_cluster(raised, cluster.updated_at))
}

/// Raises the level to the highest that all managers support.
pub fn decide(state: &State, now: Timestamp) -> Decision {
    let mut decision = Decision::default();
    let Some(cluster) = state.cluster() else { return decision };
    // Nothing is known of one that has not registered.
    let level = |node: &Node| node.description.as_ref().map_or(0, |said| said.feature_level);
    let oldest = state.managers().map(|manager| level(manager)).min().unwrap_or(0).min(FEATURE_LEVEL);
    if oldest > cluster.feature_level {
        let expect = Expect { object: ObjectId::Cluster, version: cluster.version };
        let raised = Cluster { feature_level: oldest, updated_at: now, ..Cluster::clone(cluster) };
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
    fn an_older_state_is_migrated_once_to_the_previous_level_which_an_upgrade_may_hold() {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.feature_level = 7);
        harness.apply(&migration(&harness.state).unwrap());
        assert_eq!((level(&harness), migration(&harness.state)), (PREVIOUS_LEVEL, None));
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
