//! Kept anonymous volumes.

use super::*;
use crate::testing::stack;
use proto::model::{
    Node, RolloutOrder, SlotKey, VolumeOptions,
    anonymous_volumes::{ADOPTED_LABEL, FROM_IMAGE, INHERITED_LABEL, KEPT_LABEL, in_first_slot, source},
};

fn site(labels: &[&str]) -> ServiceBuilder {
    let labels = labels.iter().map(|label| ((*label).to_owned(), FROM_IMAGE.to_owned())).collect();
    let options = VolumeOptions { labels, ..Default::default() };
    service("site").mount(MountKind::Volume { name: Some(source("site", "/data", 1)), options })
}

fn volume_name() -> String {
    in_first_slot(&source("site", "/data", 1))
}

/// Starts the service, and has its node report the volume. Returns that node too.
fn running(labels: &[&str], contents: Contents) -> (TestHarness, ServiceId, u128) {
    let mut harness = cluster();
    let site = harness.start(site(labels));
    let home = harness.nodes_of(site)[0];
    harness.observe(home, [found(&volume_name(), contents)]);
    (harness, site, home)
}

#[test]
fn an_anonymous_volume_holds_its_task_only_once_it_is_written() {
    for (contents, holds) in [(Contents::Empty, false), (Contents::Data, true)] {
        let (mut harness, site, home) = running(&[KEPT_LABEL], contents);
        let order = crate::orchestrator::order_in(
            &harness.state,
            &harness.service(site),
            SlotKey::Replica(1),
            RolloutOrder::StartFirst,
        );
        assert_eq!(order == RolloutOrder::StopFirst, holds);
        harness.evacuate(home);
        assert_eq!(harness.nodes_of(site) == [0], holds);
    }
}

#[test]
fn a_task_returns_to_an_anonymous_volume_that_was_last_seen_unwritten() {
    let (mut harness, site, home) = running(&[KEPT_LABEL], Contents::Empty);
    harness.start(service("load").replicas(3).constraint(&format!("node.hostname==node-{home}")));
    harness.update_image(site, "site:2");
    harness.settle();
    assert_eq!(harness.nodes_of(site), [home]);
}

#[test]
fn a_write_that_is_reported_after_the_task_has_moved_counts_as_left_behind() {
    let (mut harness, _, home) = running(&[KEPT_LABEL], Contents::Empty);
    harness.evacuate(home);
    harness.observe(home, [found(&volume_name(), Contents::Data)]);
    let left = harness.state.volumes().filter(|copy| is_left_behind(&harness.state, copy));
    assert_eq!(left.map(|copy| copy.node).collect::<Vec<_>>(), [id(home)]);
}

#[test]
fn a_volume_that_vanishes_after_scaling_to_zero_keeps_its_record() {
    let (mut harness, site, home) = running(&[KEPT_LABEL], Contents::Empty);
    assert!(unwritten_nodes(&harness.state).contains(&id(home)));
    harness.scale(site, 0);
    harness.settle();
    harness.observe(home, Vec::<Observation>::new());
    assert_eq!(harness.state.volume(&volume_name(), id(home)).unwrap().contents, Contents::Data);
}

#[test]
fn a_task_stays_in_the_history_until_its_volume_is_adopted() {
    let mut harness = cluster();
    harness.edit_cluster(|cluster| cluster.spec.task_history_limit = 0);
    let web = harness.start(service("site"));
    let old = harness.live(web)[0].id;
    harness.fail_one(web);
    let mounts = site(&[KEPT_LABEL, ADOPTED_LABEL]).build().task.container.mounts;
    harness.update(web, |spec| spec.task.container.mounts = mounts);
    harness.pass();
    harness.pass();
    assert!(harness.state.task(old).is_some());
    harness.settle();
    assert!(harness.state.task(old).is_none());
}

#[test]
fn a_written_volume_holds_its_task_when_its_node_fails_whether_or_not_it_was_adopted() {
    for labels in [&[KEPT_LABEL][..], &[KEPT_LABEL, ADOPTED_LABEL][..]] {
        let (mut harness, site, home) = running(labels, Contents::Data);
        harness.retire(home);
        assert_eq!(harness.nodes_of(site), [0], "{labels:?}");
    }
}

#[test]
fn only_the_slot_of_an_otherwise_stateless_replica_leaves_a_dead_node_and_its_copy_is_retired() {
    for (site, moves) in [
        (site(&[KEPT_LABEL]).replicas(2), true),
        (site(&[KEPT_LABEL]), false),
        (site(&[KEPT_LABEL]).replicas(2).volume("rows-{{.Task.Slot}}"), false),
        (site(&[KEPT_LABEL, INHERITED_LABEL]).replicas(2), false),
    ] {
        let mut harness = cluster();
        let site = harness.start(site);
        harness.offline.insert(id(1));
        harness.run_for(std::time::Duration::from_secs(120));
        assert_eq!(!harness.nodes_of(site).contains(&0), moves);
        assert_eq!(harness.state.backups().is_retiring(&volume_name(), id(1)), moves);
    }
}

#[test]
fn a_replica_waits_for_the_reboot_of_the_node_with_its_copy() {
    let mut harness = cluster();
    let site = harness.start(site(&[KEPT_LABEL]).replicas(2));
    harness.shut_down(id(1));
    harness.offline.insert(id(1));
    for has_left in [false, true] {
        harness.run_for(proto::model::reboots::REBOOT_TIMEOUT * 2 / 3);
        assert_eq!(harness.state.backups().is_retiring(&volume_name(), id(1)), has_left);
        assert_eq!(!harness.nodes_of(site).contains(&0), has_left);
    }
}

#[test]
fn an_adoption_stays_on_the_node_and_survives_a_rollback() {
    let deploy = |harness: &mut TestHarness, site: ServiceBuilder| {
        harness.deploy(stack("blog").service(site), false).unwrap();
        harness.settle();
        harness.live(harness.state.service_named(&"site".parse().unwrap()).unwrap().id).remove(0)
    };
    let (mut harness, adopting) = (cluster(), || site(&[KEPT_LABEL, ADOPTED_LABEL]));
    let first = deploy(&mut harness, service("site"));
    harness.start(service("load").replicas(3).constraint(&format!("node.id=={}", first.node.unwrap())));
    for spec in [adopting(), adopting().image("site:2"), service("site")] {
        let task = deploy(&mut harness, spec);
        assert_eq!((task.node, task.spec.task.container.mounts.len()), (first.node, 1));
    }
}

#[test]
fn a_deployment_warns_if_the_new_task_cannot_adopt_the_volume() {
    type Edit = fn(&mut Node);
    let cases: [(Edit, Option<&str>); 4] = [
        (|_| (), None),
        (|node| node.spec.availability = Availability::Pause, Some("is paused")),
        (|node| node.spec.availability = Availability::Drain, Some("drained")),
        (|node| _ = node.spec.labels.insert("tier".into(), "old".into()), Some("placement rules")),
    ];
    for (edit, cause) in cases {
        let mut harness = cluster();
        let web = harness.start(service("site").constraint("node.labels.tier!=old"));
        let home = id(harness.nodes_of(web)[0]);
        let mounts = site(&[KEPT_LABEL, ADOPTED_LABEL]).build().task.container.mounts;
        harness.update(web, |spec| spec.task.container.mounts = mounts);
        harness.edit_node(home, edit);
        let warned = warnings(&harness.state, &["site".parse().unwrap()]);
        assert_eq!(crate::volumes::missed_adoptions(&harness.state, &["site".parse().unwrap()]), warned);
        assert_eq!(warned.len(), usize::from(cause.is_some()), "{cause:?}: {warned:?}");
        assert!(cause.is_none_or(|cause| warned[0].contains(cause)), "{warned:?}");
    }
}
