//! Fixed addresses, from the request to the running task.

use crate::{
    requests::service::create,
    testing::{ServiceBuilder, TestHarness, network_in, node, service},
};
use proto::model::{NetworkId, RolloutOrder, ServiceId, ServiceMode, TaskState};

/// A cluster of two nodes with a network in 10.9.0.0/24 that allocates from `range`.
fn cluster(range: &str) -> (TestHarness, NetworkId) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.add(node(2));
    let mut spec = network_in("back", "10.9.0.0/24");
    spec.ipv4_pool.as_mut().unwrap().range = range.parse().unwrap();
    let network = harness.add_network(spec);
    (harness, network)
}

/// The state and the host indexes of each live task.
fn tasks(harness: &TestHarness, service: ServiceId) -> Vec<(TaskState, Vec<u32>)> {
    let live = harness.live(service).into_iter();
    live.map(|task| (task.status.state, task.addresses.iter().map(|it| it.number).collect())).collect()
}

fn running_at(number: u32) -> Vec<(TaskState, Vec<u32>)> {
    vec![(TaskState::Running, vec![number])]
}

fn error(harness: &TestHarness, service: ServiceBuilder) -> String {
    let created = create(&harness.state, ServiceId::from_bits(99), service.build(), harness.now);
    created.err().map(|error| error.to_string()).unwrap_or_default()
}

#[test]
fn a_task_keeps_its_fixed_address_through_updates_failures_and_drains() {
    for range in ["10.9.0.0/24", "10.9.0.128/25"] {
        let (mut harness, network) = cluster(range);
        harness.create(service("web").replicas(20).network(network));
        let db = harness.create(service("db").fixed_address(network, "10.9.0.2"));
        harness.settle();
        assert_eq!(tasks(&harness, db), running_at(2), "{range}");
        assert!(harness.service(db).vips.is_empty());
        harness.update_image(db, "db:2");
        harness.settle();
        assert_eq!(tasks(&harness, db), running_at(2), "{range}");
        harness.fail_one(db);
        harness.settle();
        assert_eq!(tasks(&harness, db), running_at(2), "{range}");
        let before = harness.live(db)[0].node.unwrap();
        harness.drain(before);
        harness.settle();
        assert_eq!(tasks(&harness, db), running_at(2), "{range}");
        assert_ne!(harness.live(db)[0].node, Some(before));
    }
}

#[test]
fn a_fixed_address_is_reserved_while_the_service_has_no_task() {
    let (mut harness, network) = cluster("10.9.0.0/24");
    let db = harness.create(service("db").replicas(0).fixed_address(network, "10.9.0.254"));
    let web = harness.create(service("web").network(network));
    harness.settle();
    assert_eq!(harness.service(web).vips[&network], 253);
    harness.scale(db, 1);
    harness.settle();
    assert_eq!(tasks(&harness, db), running_at(254));
}

#[test]
fn a_service_can_fix_the_address_of_its_vip() {
    let (mut harness, network) = cluster("10.9.0.0/24");
    let db = harness.create(service("db").network(network));
    harness.settle();
    harness.update(db, |spec| spec.task.attachments[0].ipv4_address = "10.9.0.254".parse().ok());
    harness.settle();
    assert_eq!(tasks(&harness, db), running_at(254));
    assert!(harness.service(db).vips.is_empty());
}

#[test]
fn a_new_service_gets_the_address_of_one_that_is_being_removed() {
    let (mut harness, network) = cluster("10.9.0.0/24");
    let old = harness.create(service("old").fixed_address(network, "10.9.0.50"));
    harness.settle();
    harness.remove(old);
    let new = harness.create(service("new").fixed_address(network, "10.9.0.50"));
    harness.settle();
    assert_eq!(tasks(&harness, new), running_at(50));
}

#[test]
fn an_address_that_cannot_be_assigned_is_rejected() {
    let (mut harness, network) = cluster("10.9.0.0/24");
    let db = harness.create(service("db").fixed_address(network, "10.9.0.50"));
    harness.create(service("web").network(network));
    harness.settle();
    let at = |address: &str| service("new").fixed_address(network, address);
    for (service, expected) in [
        (at("10.9.0.50"), "in use by service `db`"),
        (at("10.9.0.254"), "in use by the VIP of service `web`"),
        (at("10.9.0.2"), "in use by the router of node"),
        (at("10.9.0.1"), "not a host address"),
        (at("10.9.0.255"), "not a host address"),
        (at("10.8.0.5"), "not a host address"),
        (at("10.9.1.5"), "not a host address"),
        (at("10.9.0.60").replicas(2), "multiple tasks"),
        (at("10.9.0.60").global(), "multiple tasks"),
        (at("10.9.0.60").order(RolloutOrder::StartFirst), "use stop-first"),
    ] {
        let error = error(&harness, service);
        assert!(error.contains(expected), "{expected}: {error}");
    }
    assert!(harness.try_update(db, |spec| spec.mode = ServiceMode::Replicated { replicas: 2 }).is_err());
    assert_eq!(error(&harness, at("10.9.0.60")), "");
}
