//! Measured memory as a preference.

use super::*;
use crate::scheduler::stranded_tasks;
use proto::model::RolloutOrder;

fn measure(harness: &mut TestHarness, service: ServiceId, bytes: u64) {
    harness.change(Change::SetMeasuredMemory { service, bytes });
}

/// Two nodes with 4 GiB. The first has one task that uses 3 GiB, and the second three small ones.
fn cluster() -> TestHarness {
    let mut harness =
        harness([1, 2].map(|number| node(number).resources(4, 4 * GIB).label("n", &number.to_string())));
    let db = harness.create(service("db").replicas(1).constraint("node.labels.n==1"));
    harness.create(service("small").replicas(3).constraint("node.labels.n==2"));
    harness.settle();
    measure(&mut harness, db, 3 * GIB);
    harness
}

fn scaled(
    harness: &mut TestHarness,
    spec: ServiceBuilder,
    bytes: u64,
    replicas: u32,
) -> BTreeMap<u128, usize> {
    let id = harness.create(spec.replicas(0));
    measure(harness, id, bytes);
    harness.scale(id, replicas);
    harness.settle();
    per_node(harness, id)
}

#[test]
fn tasks_go_where_their_memory_is_free() {
    assert_eq!(scaled(&mut cluster(), service("web"), 2 * GIB, 2), [(2, 2)].into());
    assert_eq!(placed(&mut cluster(), service("cache").replicas(1).memory(2 * GIB)), [(2, 1)].into());
}

#[test]
fn no_task_stays_pending_for_measured_memory() {
    assert_eq!(scaled(&mut cluster(), service("web"), 2 * GIB, 6), [(1, 3), (2, 3)].into());
}

#[test]
fn a_users_preference_counts_more() {
    let web = service("web").affinity("node.labels.n==1,weight=50");
    assert_eq!(scaled(&mut cluster(), web, 2 * GIB, 1), [(1, 1)].into());
}

#[test]
fn the_forecast_lists_what_would_not_fit() {
    let mut harness = cluster();
    scaled(&mut harness, service("web"), 2 * GIB, 1);
    let found = stranded_tasks(&harness.state, &harness.liveness).tasks;
    let found =
        found.iter().filter(|it| it.service == "web").map(|it| (it.tasks, it.measured_bytes, it.is_outage));
    assert_eq!(Vec::from_iter(found), [(1, 2 * GIB, false)]);
}

/// Returns the nodes of a service of 3 GiB after a start-first update, from a node with 4 GiB and beside one with `other`.
fn after_update(other: u64) -> BTreeMap<u128, usize> {
    let mut harness = harness([node(2).resources(4, 4 * GIB)]);
    scaled(&mut harness, service("web").order(RolloutOrder::StartFirst), 3 * GIB, 1);
    harness.create(service("small").replicas(1));
    harness.settle();
    harness.add(node(1).resources(4, other));
    let web = harness.state.service_named(&"web".parse().unwrap()).unwrap().id;
    harness.update_image(web, "app:2");
    harness.settle();
    per_node(&harness, web)
}

#[test]
fn a_replacement_overlaps_its_predecessor_rather_than_go_to_a_node_that_is_too_small() {
    assert_eq!(after_update(4 * GIB), [(1, 1)].into());
    assert_eq!(after_update(GIB), [(2, 1)].into());
}

#[test]
fn no_replica_moves_to_a_new_node_that_is_too_small() {
    let mut harness = harness([node(1).resources(4, 4 * GIB)]);
    scaled(&mut harness, service("web"), 3 * GIB / 2, 2);
    harness.run_for(Duration::from_secs(1));
    harness.add(node(2).resources(4, GIB));
    let plan = crate::rebalancer::begin(&harness.state, harness.now).unwrap().1.unwrap();
    harness.apply(&plan);
    harness.run_for(Duration::from_secs(300));
    assert_eq!(harness.state.tasks_on(NodeId::from_bits(2)).count(), 0);
}
