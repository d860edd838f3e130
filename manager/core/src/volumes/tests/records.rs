//! How records follow observations and upgrades.

use super::*;
use crate::state::{
    State,
    records::volumes::{Owner, Status},
};
use proto::feature_level::PREVIOUS_LEVEL;

#[test]
fn an_unchanged_inventory_changes_nothing() {
    let mut harness = cluster();
    harness.observe(1, [imported("data")]);
    harness.start(service("db").volume("data"));
    let again = observe(&harness.state, id(1), harness.state.version(), &[].into(), vec![imported("data")]);
    assert_eq!(again.changes, []);
    assert_eq!(harness.state.volume("data", id(1)).unwrap().status, Status::Used);
}

#[test]
fn a_stale_observation_does_not_remove_a_volume() {
    let mut harness = cluster();
    harness.observe(1, [found("data", Contents::Data)]);
    let stale = observe(&harness.state, id(1), harness.state.version(), &[].into(), Vec::new());
    harness.start(service("db").volume("data"));
    harness.apply(&stale);
    assert_eq!(harness.state.volumes().count(), 1);
}

#[test]
fn a_volume_keeps_its_owner_until_it_is_removed() {
    let mut harness = cluster();
    let db = harness.start(service("db").of_stack("shop").volume("data"));
    harness.remove(db);
    harness.observe(1, [found("data", Contents::Data)]);
    assert_eq!(harness.state.volume("data", id(1)).unwrap().owner, Owner::Stack("shop".into()));
    harness.observe(1, []);
    harness.evacuate(1);
    let db = harness.start(service("db").volume("data"));
    assert_eq!(harness.nodes_of(db), [2]);
}

#[test]
fn an_upgrade_records_split_volumes_and_host_paths_and_moves_no_task() {
    let mut harness = cluster();
    harness.edit_cluster(|cluster| cluster.feature_level = 12);
    let services = [
        service("web").of_stack("a").volume("data").constraint("node.hostname==node-1"),
        service("worker").volume("data").constraint("node.hostname!=node-1"),
        service("db").mount(directory()),
    ];
    let services = services.map(|service| harness.create_unchecked(service));
    (1..).zip(services).for_each(|(node, service)| harness.assign_from(service, node));
    harness.settle();
    assert_eq!(harness.state.volumes().count(), 0);
    let before = services.map(|service| harness.live(service));
    harness.edit_cluster(|cluster| cluster.feature_level = PREVIOUS_LEVEL);
    harness.settle();
    assert_eq!(services.map(|service| harness.live(service)), before);
    assert_eq!(per_node_copies(&harness.state), [("data", id(1)), ("data", id(2))].into());
    assert_eq!(harness.state.volume("data", id(1)).unwrap().owner, Owner::Ambiguous);
    assert!(harness.state.volumes_named("data").all(|copy| copy.is_declared_external));
    harness.fail_one(services[1]);
    harness.evacuate(3);
    assert_eq!(services.map(|service| harness.nodes_of(service)).concat(), [1, 2, 0]);
    assert_eq!(State::from_image(harness.state.to_image()).unwrap(), harness.state);
}
