//! The requests that are rejected.

use super::*;
use crate::{state::records::releases::Options, testing::stack};
use proto::model::{
    StackCondition, TaskState, VolumeDevice, VolumeOptions,
    mount_options::{ANYWHERE_LABEL, SHARED_LABEL},
};

#[track_caller]
fn assert_rejected(rejection: Option<String>, cause: &str) {
    assert!(rejection.as_ref().is_some_and(|it| it.contains(cause)), "{rejection:?}");
}

fn volume_with(options: VolumeOptions) -> MountKind {
    MountKind::Volume { name: Some("data".into()), options }
}

fn device(kind: &str, source: &str, options: &str) -> MountKind {
    let device = Some(VolumeDevice { kind: kind.into(), source: source.into(), options: options.into() });
    volume_with(VolumeOptions { device, ..Default::default() })
}

#[test]
fn a_service_that_cannot_run_beside_its_volume_is_rejected() {
    let mut harness = cluster();
    harness.start(member("db").volume("data").host_port(80).constraint("node.hostname==node-1"));
    let web = || member("web").volume("data");
    assert_rejected(harness.rejection(web().replicas(2).max_per_node(1)), "spreads the replicas");
    for web in
        [web().constraint("node.hostname==node-2"), web().anti_affinity("service==db"), web().host_port(80)]
    {
        assert_rejected(harness.rejection(web), "keep this service apart from db");
    }
    assert_eq!(harness.rejection(web().replicas(3)), None);
}

#[test]
fn separate_files_can_be_asked_for() {
    let labels = [(ANYWHERE_LABEL.to_owned(), "true".to_owned())].into();
    let spread = || service("web").replicas(2).max_per_node(1);
    for web in [
        service("web").volume("data").global(),
        spread().volume("data-{{.Task.Slot}}"),
        spread().mount(volume_with(VolumeOptions { labels, ..Default::default() })),
        spread().mount(device("nfs", ":/data", "addr=nas")),
        spread().mount(directory_at("/var/log")),
    ] {
        let mut harness = cluster();
        let web = harness.start(web);
        assert_eq!(harness.nodes_of(web)[..2], [1, 2]);
    }
}

#[test]
fn an_update_that_would_leave_or_split_the_data_is_rejected() {
    let mut harness = cluster();
    harness.observe(2, [found("other", Contents::Data)]);
    let db = harness.start(service("db").image("postgres:17").volume("data"));
    let mut update = |new: ServiceBuilder| {
        let new = new.image("postgres:17").build();
        harness.try_update(db, |spec| *spec = new).err().map(|error| error.to_string())
    };
    let db = || service("db").volume("data");
    assert_rejected(update(db().constraint("node.hostname==node-2")), "volume data is on node node-1");
    assert_rejected(update(db().volume("other")), "volume other is on node node-2");
    assert_rejected(update(db().replicas(2)), "several replicas of this database would corrupt volume data");
}

#[test]
fn a_volume_cannot_be_added_to_slots_that_are_bound_to_several_nodes() {
    let mut harness = cluster();
    let own = || service("web").volume("data-{{.Task.Slot}}").replicas(2);
    let web = harness.start(own());
    let rejection = harness.try_update(web, |spec| *spec = own().volume("uploads").build()).err();
    assert_rejected(
        rejection.map(|it| it.to_string()),
        "hold the tasks that mount it on the nodes node-1, node-2",
    );
}

#[test]
fn one_stack_cannot_run_a_database_twice_in_one_volume() {
    let mut harness = cluster();
    let postgres = |name: &str, target: &str| {
        let mut spec = member(name).image("postgres:17").volume("data").build();
        spec.task.container.mounts[0].target = target.into();
        spec
    };
    let data = "/var/lib/postgresql/data";
    harness.change(Change::PutService(Box::new(crate::updater::new_service(
        ServiceId::from_bits(998),
        postgres("db", data),
        harness.now,
    ))));
    let is_admitted = |spec| {
        crate::requests::service::create(&harness.state, ServiceId::from_bits(999), spec, harness.now).is_ok()
    };
    assert_eq!([postgres("renamed", data), postgres("dump", "/source")].map(is_admitted), [false, true]);
}

#[test]
fn a_volume_has_one_owner_unless_it_is_shared() {
    let mut harness = cluster();
    harness.start(member("db").volume("data"));
    let other = || service("other").volume("data");
    assert_rejected(harness.rejection(other()), "service db writes to volume data");
    assert_rejected(harness.rejection(other().of_stack("blog")), "service db writes to volume data");
    assert_eq!(harness.rejection(other().of_stack("shop")), None);
    let mut shared = other().build();
    shared.labels.insert(SHARED_LABEL.into(), "true".into());
    let mut reader = other().build();
    reader.task.container.mounts[0].read_only = true;
    for spec in [shared, reader] {
        assert!(
            crate::requests::service::create(&harness.state, ServiceId::from_bits(999), spec, harness.now)
                .is_ok()
        );
    }
}

#[test]
fn a_host_path_may_be_shared_except_by_two_databases() {
    let mut harness = cluster();
    harness.start(service("db").image("mariadb:11").mount(directory()).constraint("node.hostname==node-1"));
    let second = || service("second").image("mysql").mount(directory());
    assert_rejected(harness.rejection(second()), "database db writes to host path /srv/data");
    assert_eq!(harness.rejection(second().constraint("node.hostname==node-2")), None);
    assert_eq!(harness.rejection(service("backup").mount(directory())), None);
}

#[test]
fn a_renamed_writer_needs_prune_and_its_predecessor_goes_first() {
    let shop = |db: &str| {
        let stack = stack("shop").service(service(db).volume("data"));
        stack.service(service("web").image(&format!("for-{db}"))).after(db, StackCondition::Healthy)
    };
    let mut harness = cluster();
    harness.deploy(shop("db"), false).unwrap();
    harness.settle();
    let before = harness.state.clone();
    harness.deploy(shop("postgres"), false).unwrap();
    let conflicts = check_stack(&before, &harness.state, &shop("postgres").build(), &[]);
    assert_rejected(conflicts.first().map(|(_, it)| it.to_string()), "service db has left the Compose files");

    harness.state = before;
    let options = Options { is_ordered: true, prune: true, ..Options::default() };
    harness.release(shop("postgres"), options, Default::default()).unwrap();
    assert!(harness.state.service_named(&"db".parse().unwrap()).is_none_or(|it| it.removing));
}

#[test]
fn driver_options_change_only_from_one_share_to_another() {
    let (nfs, bind) = (|path| device("nfs", path, "addr=nas"), |path| device("none", path, "bind"));
    let plain = || volume_with(VolumeOptions::default());
    for (old, new, is_applied) in [
        (nfs(":/old"), nfs(":/new"), true),
        (bind("/old"), bind("/new"), false),
        (plain(), nfs(":/new"), false),
        (nfs(":/old"), plain(), false),
    ] {
        let mut harness = cluster();
        let web = harness.start(service("web").mount(old));
        assert_eq!(
            harness.try_update(web, |spec| spec.task.container.mounts[0].kind = new).is_ok(),
            is_applied
        );
    }
}

#[test]
fn a_database_on_a_network_mount_waits_until_its_node_is_removed() {
    for (image, waits) in [("postgres:17", true), ("app:1", false)] {
        let mut harness = cluster();
        let db = harness.start(service("db").image(image).mount(device("nfs", ":/db", "addr=nas")));
        let is_replaced = |harness: &TestHarness| {
            harness.live(db).iter().any(|it| it.node != Some(id(1)) && it.status.state == TaskState::Running)
        };
        harness.offline.insert(id(1));
        harness.run_for(std::time::Duration::from_secs(600));
        assert_eq!(is_replaced(&harness), !waits, "{image}");
        harness.remove_node(id(1));
        harness.settle();
        assert!(is_replaced(&harness), "{image}");
    }
}
