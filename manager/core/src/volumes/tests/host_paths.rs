//! Bind mounts.

use super::*;
use proto::{
    feature_level::PREVIOUS_LEVEL,
    model::{VolumeDevice, VolumeOptions},
};

#[test]
fn tasks_go_to_the_node_that_has_the_source() {
    for (read_only, replicas) in [(false, 1), (false, 2), (true, 2)] {
        let mut harness = cluster();
        harness.observe(2, [found(PATH, Contents::Empty)]);
        harness.observe(3, [found(PATH, Contents::Data)]);
        let web = harness.create(service("web").mount(directory()).replicas(replicas));
        harness.update(web, |spec| spec.task.container.mounts[0].read_only = read_only);
        harness.settle();
        assert_eq!(harness.nodes_of(web), vec![3; replicas as usize]);
    }
}

#[test]
fn a_path_with_a_sent_copy_attracts_its_task_but_does_not_hold_it() {
    let mut harness = cluster();
    harness.observe(3, [found(PATH, Contents::Data)]);
    let web = harness.create(service("web").mount(directory()));
    harness.update(web, |spec| {
        let sent = format!(r#"{{"{PATH}":{{"path":"./data","digest":"sha256:{:064}"}}}}"#, 0);
        spec.labels.insert("shoal.project.sent".into(), sent);
        spec.task.container.mounts[0].read_only = true;
    });
    harness.settle();
    assert_eq!(harness.nodes_of(web), [3]);
    harness.evacuate(3);
    assert!(matches!(harness.nodes_of(web)[..], [1 | 2]));
}

#[test]
fn a_task_waits_for_a_directory_that_was_created_for_it() {
    let mut harness = cluster();
    let db = harness.start(service("db").mount(directory()));
    harness.observe(2, [found(PATH, Contents::Data)]);
    harness.evacuate(1);
    assert!(harness.reason(db).starts_with("cannot return to its data (host path /srv/data on node node-1)"));
    harness.leave(db);
    assert_ne!(harness.nodes_of(db), [0]);
}

#[test]
fn a_task_never_moves_to_another_directory_with_the_same_path() {
    let mut harness = cluster();
    (1..=2).for_each(|node| harness.observe(node, [found(PATH, Contents::Data)]));
    let db = harness.start(service("db").mount(directory()));
    harness.retire(1);
    assert_eq!(harness.nodes_of(db), [0]);
}

#[test]
fn a_network_file_system_holds_no_task_but_a_bare_mount_point_gets_none() {
    let mut harness = cluster();
    for (node, contents) in [(1, Contents::External), (2, Contents::Empty), (3, Contents::External)] {
        harness.observe(node, [found(PATH, contents)]);
    }
    let db = harness.start(service("db").mount(directory()));
    assert_eq!(waiting_without(&harness.state, id(1)), []);
    harness.retire(1);
    assert_eq!((harness.nodes_of(db), harness.warnings()), (vec![3], String::new()));
}

#[test]
fn opted_out_and_system_paths_hold_no_task() {
    for (source, anywhere) in
        [(PATH, true), ("/etc/localtime", false), ("/dev/shm", false), ("/tmp", false), ("/run/app", false)]
    {
        let mut harness = cluster();
        let options = BindOptions { anywhere, ..Default::default() };
        let web = harness.start(service("web").mount(MountKind::Bind { source: source.into(), options }));
        harness.evacuate(1);
        assert_eq!(harness.nodes_of(web), [2], "{source}");
    }
}

#[test]
fn unrelated_services_do_not_follow_each_other_to_a_provided_path() {
    let mut harness = cluster();
    (1..=3).for_each(|node| harness.observe(node, [found(PATH, Contents::Data)]));
    let services = ["a", "b"].map(|name| harness.start(service(name).of_stack(name).mount(directory())));
    assert_eq!(services.map(|service| harness.nodes_of(service)).concat(), [1, 2]);
}

#[test]
fn spread_replicas_avoid_a_mount_point_with_stray_files() {
    let mut harness = cluster();
    for (node, contents) in [(1, Contents::Data), (2, Contents::External), (3, Contents::External)] {
        harness.observe(node, [found(PATH, contents)]);
    }
    let web = harness.start(service("web").mount(directory()).replicas(2).max_per_node(1));
    assert_eq!(harness.nodes_of(web), [2, 3]);
}

#[test]
fn a_silent_node_is_named_only_for_a_path_that_no_other_has() {
    let mut harness = cluster();
    harness.observe(1, [found(PATH, Contents::Data)]);
    let warnings =
        unprobed_warnings(&harness.state, &[PATH, "/new"].map(String::from).into(), &[id(2)].into());
    assert_eq!(warnings.len(), 1);
    assert!(warnings[0].starts_with("host path /new was not found, but node node-2 did not respond"));
}

#[test]
fn nested_paths_of_a_stack_share_a_node() {
    for (paths, nodes) in
        [([PATH, "/srv/data/new"], [1, 1]), (["/srv/data/new", PATH], [1, 1]), ([PATH, "/srv/data2"], [1, 2])]
    {
        let mut harness = cluster();
        let services = [("a", paths[0]), ("b", paths[1])]
            .map(|(name, path)| harness.start(service(name).of_stack("media").mount(directory_at(path))));
        assert_eq!(services.map(|service| harness.nodes_of(service)).concat(), nodes, "{paths:?}");
    }
}

#[test]
fn a_volume_that_binds_a_directory_holds_its_task_unless_that_is_on_a_network() {
    for (contents, nodes) in [(Contents::Data, [0]), (Contents::External, [2])] {
        for level in [13, PREVIOUS_LEVEL] {
            let mut harness = cluster();
            harness.edit_cluster(|cluster| cluster.feature_level = level);
            harness.add(node(9).manager());
            harness.drain(id(9));
            let advertise = |harness: &mut TestHarness, level| {
                harness.edit_node(id(9), |node| node.description.as_mut().unwrap().feature_level = level);
            };
            advertise(&mut harness, level);
            let device = VolumeDevice { kind: "none".into(), source: PATH.into(), options: "bind".into() };
            let options = VolumeOptions { device: Some(device), ..Default::default() };
            let db =
                harness.start(service("db").mount(MountKind::Volume { name: Some("db".into()), options }));
            assert_eq!(harness.state.bound_to("db", id(1)).count(), usize::from(level == PREVIOUS_LEVEL));
            advertise(&mut harness, PREVIOUS_LEVEL);
            harness.edit_cluster(|cluster| cluster.feature_level = PREVIOUS_LEVEL);
            harness.observe(
                1,
                [Observation { host_contents: Some(contents), ..found("db", Contents::External) }],
            );
            harness.evacuate(1);
            assert_eq!(harness.nodes_of(db), nodes, "{contents:?}, started at level {level}");
        }
    }
}

#[test]
fn a_used_directory_is_required_on_nodes_that_can_check_it() {
    for (path, level, is_required) in
        [(PATH, PREVIOUS_LEVEL, true), (PATH, 13, false), ("/run/db", PREVIOUS_LEVEL, false)]
    {
        let mut harness = cluster();
        harness.edit_node(id(1), |node| node.description.as_mut().unwrap().feature_level = level);
        let db = harness.start(service("db").mount(directory_at(path)));
        assert!(harness.live(db)[0].required_volumes.is_empty());
        // The disk is not mounted.
        harness.observe(1, [found(path, Contents::Empty)]);
        for replicas in [0, 1] {
            harness.scale(db, replicas);
            harness.settle();
        }
        assert_eq!(*harness.live(db)[0].required_volumes, Vec::from_iter(is_required.then_some(path)));
    }
}
