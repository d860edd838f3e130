//! Named volumes.

use super::*;
use proto::model::TaskState;

#[test]
fn services_that_share_volumes_transitively_run_on_a_node_that_suits_all() {
    let mut harness = cluster();
    let services = [
        member("a").volume("one").replicas(2),
        member("b").volume("one").volume("two"),
        member("c").volume("two").constraint("node.hostname==node-3"),
    ];
    let services = services.map(|service| harness.create(service));
    harness.settle();
    assert_eq!(services.map(|service| harness.nodes_of(service)).concat(), [3; 4]);
    assert_eq!(harness.warnings(), "");
}

#[test]
fn the_node_of_a_shared_volume_has_memory_for_all_of_its_services() {
    let mut harness = cluster();
    harness.add(node(4).resources(4, 64 << 30));
    let services = ["a", "b", "c"].map(|name| harness.create(member(name).volume("data").memory(6 << 30)));
    harness.settle();
    assert_eq!(services.map(|service| harness.nodes_of(service)).concat(), [4; 3]);
}

#[test]
fn a_new_volume_goes_to_the_node_with_the_other_data_of_its_services() {
    let mut harness = cluster();
    harness.observe(3, [found("old", Contents::Data)]);
    let services = [member("a").volume("new"), member("b").volume("new").volume("old")];
    let services = services.map(|service| harness.create(service));
    harness.settle();
    assert_eq!(services.map(|service| harness.nodes_of(service)).concat(), [3, 3]);
}

#[test]
fn all_replicas_run_on_the_node_of_their_volume_also_after_scaling() {
    for mount in [MountKind::Volume { name: Some("data".into()), options: Default::default() }, directory()] {
        let mut harness = cluster();
        let web = harness.start(service("web").mount(mount).replicas(2));
        harness.scale(web, 4);
        harness.settle();
        assert_eq!(harness.nodes_of(web), [1; 4]);
        assert!(per_node_copies(&harness.state).is_empty());
    }
}

#[test]
fn a_volume_with_several_copies_in_use_stays_per_node() {
    let mut harness = cluster();
    let db = harness.start_per_node(service("db").image("redis").volume("data").max_per_node(1), 2);
    harness.update_image(db, "redis:8");
    harness.scale(db, 3);
    harness.settle();
    assert_eq!(harness.nodes_of(db), [1, 2, 3]);
    assert_eq!(per_node_copies(&harness.state).len(), 3);
}

#[test]
fn a_renamed_service_waits_for_the_volume_until_it_leaves_it() {
    let mut harness = cluster();
    let old = harness.start(service("db").volume("data"));
    harness.remove(old);
    harness.evacuate(1);
    let new = harness.start(service("postgres").volume("data"));
    assert!(
        harness.reason(new).starts_with("cannot return to its data (volume data on node node-1): drained")
    );
    harness.leave(new);
    assert_eq!(harness.nodes_of(new), [2]);
}

#[test]
fn an_import_wins_over_leftovers_and_a_copy_in_use_over_an_import() {
    let mut harness = cluster();
    harness.observe(1, [found("data", Contents::Data)]);
    harness.observe(3, [imported("data")]);
    let db = harness.start(member("db").volume("data"));
    harness.observe(2, [imported("data")]);
    let backup = harness.start(member("backup").volume("data"));
    assert_eq!([harness.nodes_of(db), harness.nodes_of(backup)].concat(), [3, 3]);
    assert!(harness.warnings().starts_with("volume data on node node-2 is not used by"));
}

#[test]
fn a_service_is_rejected_between_two_copies_until_one_is_adopted() {
    let mut harness = cluster();
    harness.observe(1, [found("data", Contents::Empty)]);
    (2..=3).for_each(|node| harness.observe(node, [found("data", Contents::Data)]));
    let rejection = harness.rejection(service("db").volume("data")).unwrap();
    assert!(rejection.contains("volume data has copies on nodes node-2, node-3;"), "{rejection}");
    harness.apply(&adopt(&harness.state, "data", id(3), None).unwrap());
    let db = harness.start(service("db").volume("data"));
    assert_eq!(harness.nodes_of(db), [3]);
    let in_use = VolumeError::InUse { name: "data".into(), node: "node-3".into() };
    assert_eq!(adopt(&harness.state, "data", id(2), None), Err(in_use));
}

#[test]
fn a_service_with_volumes_on_two_nodes_is_rejected() {
    let mut harness = cluster();
    harness.observe(1, [found("one", Contents::Data)]);
    harness.observe(2, [found("two", Contents::Data)]);
    let rejection = harness.rejection(service("backup").volume("one").volume("two")).unwrap();
    assert!(rejection.contains("(volume one on node node-1): volume two is on another node"));
}

#[test]
fn after_node_rm_all_services_wait_for_an_import_and_ignore_leftovers() {
    let mut harness = cluster();
    let [web, worker] = ["web", "worker"].map(|name| harness.start(member(name).volume("data")));
    harness.observe(2, [found("data", Contents::Data)]);
    assert_eq!(waiting_without(&harness.state, id(1))[0].1.len(), 2);
    harness.scale(worker, 0);
    harness.retire(1);
    assert!(harness.reason(web).contains("(volume data on node node-1): the node was removed"));
    harness.observe(3, [imported("data")]);
    harness.scale(worker, 1);
    harness.settle();
    assert_eq!([harness.nodes_of(web), harness.nodes_of(worker)].concat(), [3, 3]);
    assert_eq!(harness.state.volume("data", id(1)), None);
}

#[test]
fn leave_data_takes_an_import_and_the_other_services_join_it() {
    let mut harness = cluster();
    let services = ["web", "worker"].map(|name| harness.start(member(name).volume("data")));
    harness.evacuate(1);
    harness.observe(3, [imported("data")]);
    for service in services {
        assert_eq!(harness.nodes_of(service), [0]);
        harness.leave(service);
        assert_eq!(harness.nodes_of(service), [3]);
    }
}

#[test]
fn a_task_that_never_became_ready_returns_to_its_volume_unless_it_was_rejected() {
    for (end, node) in [(TaskState::Failed, 1), (TaskState::Rejected, 2)] {
        let mut harness = cluster();
        let db = harness.create(service("db").volume("data"));
        harness.pass();
        harness.create(service("busy").replicas(3).constraint("node.hostname==node-1"));
        harness.pass();
        harness.report(&harness.live(db)[0], end);
        harness.settle();
        assert_eq!(harness.nodes_of(db), [node], "{end}");
    }
}

#[test]
fn a_copy_that_another_service_runs_on_cannot_be_left() {
    let mut harness = cluster();
    harness.start(member("db").volume("data").memory(6 << 30));
    let backup = harness.start(member("backup").volume("data").memory(6 << 30));
    let error = data::leave(&harness.state, &harness.service(backup), None).unwrap_err();
    assert!(error.to_string().starts_with("backup.1 cannot leave volume data"), "{error}");
}

#[test]
fn replicas_that_lost_a_copy_each_take_one_import_each() {
    let mut harness = cluster();
    let db = harness.start_per_node(service("db").volume("data"), 2);
    harness.add(node(4));
    (1..=2).for_each(|node| harness.retire(node));
    harness.observe(3, [imported("data")]);
    assert_eq!(harness.nodes_of(db), [3, 0]);
    harness.observe(4, [imported("data")]);
    assert_eq!(harness.nodes_of(db), [3, 4]);
}

#[test]
fn a_used_volume_is_required_until_the_slot_leaves_it() {
    let mut harness = cluster();
    let db = harness.start(service("db").volume("data").constraint("node.hostname==node-1"));
    let required = |harness: &TestHarness| harness.live(db)[0].required_volumes.join(",");
    assert_eq!(required(&harness), "");
    harness.observe(1, []);
    harness.fail_one(db);
    harness.settle();
    assert_eq!(required(&harness), "data");
    harness.report(&harness.live(db)[0], TaskState::Failed);
    harness.leave(db);
    assert_eq!((harness.nodes_of(db), required(&harness)), (vec![1], String::new()));
}
