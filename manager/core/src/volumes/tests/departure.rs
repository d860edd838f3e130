//! Nodes that leave with their data, and join again.

use super::*;
use crate::requests::node;
use std::time::Duration;

#[test]
fn a_node_with_an_only_copy_is_removed_only_by_force() {
    let mut harness = cluster();
    let db = harness.start(service("db").volume("data"));
    harness.observe(2, [found("scratch", Contents::Data)]);
    harness.offline.extend([id(1), id(2)]);
    harness.run_for(Duration::from_secs(60));
    let is_removable = |harness: &TestHarness, number, force| {
        node::remove(&harness.state, harness.state.node(id(number)).unwrap(), force, harness.now).is_ok()
    };
    assert_eq!(
        [(1, false), (1, true), (2, false)].map(|(node, force)| is_removable(&harness, node, force)),
        [false, true, true]
    );
    harness.update(db, |spec| spec.task.container.mounts.clear());
    harness.settle();
    assert_eq!(only_copies(&harness.state, id(1)), ["data"]);
    harness.remove(db);
    harness.run_for(Duration::from_secs(2 * 24 * 3600));
    assert_eq!(only_copies(&harness.state, id(1)), ["data"]);
}

#[test]
fn a_machine_that_joins_again_brings_its_volumes_once_its_old_tasks_have_ended() {
    let mut harness = cluster();
    let db = harness.start(service("db").volume("data"));
    harness.offline.insert(id(1));
    harness.run_for(Duration::from_secs(60));
    harness.add(crate::testing::node(4));
    harness.apply(&observe(
        &harness.state,
        id(4),
        harness.state.version(),
        &[].into(),
        vec![found("data", Contents::Data)],
    ));
    assert_eq!(rejoin(&harness.state, id(4), &[id(1)]).changes, []);
    harness.remove_node(id(1));
    assert_eq!(rejoin(&harness.state, id(4), &[id(2)]).changes, []);
    harness.apply(&rejoin(&harness.state, id(4), &[id(1)]));
    harness.settle();
    assert_eq!(harness.nodes_of(db), [4]);
    assert_eq!(harness.state.volumes().count(), 1);
}

#[test]
fn the_slots_on_one_copy_leave_it_together() {
    let mut harness = cluster();
    let web = harness.start(service("web").volume("data").replicas(2));
    harness.evacuate(1);
    harness.apply(&data::leave(&harness.state, &harness.service(web), Some(1)).unwrap());
    harness.settle();
    assert_eq!(harness.nodes_of(web), [2, 2]);
}
