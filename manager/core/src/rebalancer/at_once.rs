//! Several tasks are moved at the same time, also of one service, and one that is not at rest keeps no other from being moved.

use super::{
    tests::{ask, folder, joined, on_nodes, planned},
    *,
};
use crate::testing::{ServiceBuilder, TestHarness, service};

/// A person asks for moves, of which so many may be under way.
fn asked(services: impl IntoIterator<Item = ServiceBuilder>, moves: u32) -> (TestHarness, Vec<ServiceId>) {
    let (mut harness, ids) = joined(services);
    harness.edit_cluster(|cluster| cluster.spec.rebalance.moves = moves);
    ask(&mut harness);
    (harness, ids)
}

/// How many moves are begun after one look.
fn begun(harness: &mut TestHarness) -> usize {
    let liveness = harness.liveness.clone();
    let found = harness.decide(|state, now, ids| after(Decision::default(), state, now, ids, &liveness));
    found.transactions.len()
}

#[test]
fn one_look_finds_as_many_moves_as_may_be_under_way() {
    let (mut harness, ids) = asked(["a", "b", "c", "d"].map(|name| service(name).replicas(6)), 3);
    assert_eq!(begun(&mut harness), 3);
    harness.settle();
    assert!(ids.iter().all(|id| on_nodes(&harness, *id) == [2, 2, 2]));
}

#[test]
fn as_many_tasks_of_a_service_are_moved_at_once_as_are_updated_so() {
    for (moves, parallelism, together) in [(10, 0, 4), (3, 0, 3), (3, 2, 2), (3, 1, 1)] {
        let (mut harness, ids) = asked([service("web").replicas(12).parallelism(parallelism)], moves);
        assert_eq!((begun(&mut harness), begun(&mut harness)), (together, 0));
        harness.settle();
        assert_eq!(on_nodes(&harness, ids[0]), [4, 4, 4]);
    }
}

#[test]
fn of_those_that_are_stopped_first_as_many_stay_up_as_have_to() {
    for (min, together) in [("5", 1), ("4", 2)] {
        let web = service("web").replicas(6).parallelism(0).mount(folder("/srv/{{.Task.Slot}}"));
        let (mut harness, ids) = asked([web.min_available(min)], 3);
        assert_eq!(begun(&mut harness), together);
        harness.settle();
        assert_eq!(on_nodes(&harness, ids[0]), [2, 2, 2]);
    }
}

#[test]
fn a_task_that_is_not_ready_keeps_no_other_from_being_moved() {
    let (mut harness, ids) = joined([service("web").replicas(6)]);
    harness.unready_one(ids[0]);
    assert_eq!(planned(&harness).len(), 2);
    ask(&mut harness);
    harness.settle();
    assert_eq!(on_nodes(&harness, ids[0]), [2, 2, 2]);
}
