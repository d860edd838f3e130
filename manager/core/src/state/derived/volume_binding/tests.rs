//! A task returns to its data, and waits while it can't.

use crate::{
    state::{State, derived::volume_binding::*},
    testing::{ServiceBuilder, TestHarness, node, service},
};
use proto::model::{
    Availability, DesiredState, NodeId, RolloutOrder, ServiceId, TaskState, VolumeDevice, VolumeOptions,
    mount_options::SHARED_LABEL,
};
use std::time::Duration;

fn volume(name: &str, options: VolumeOptions) -> MountKind {
    MountKind::Volume { name: Some(name.into()), options }
}

/// A service on one of three nodes, of which the others have more room afterwards, and its node.
fn harness(db: ServiceBuilder) -> (TestHarness, ServiceId, NodeId) {
    let mut harness = TestHarness::new();
    for number in [1, 2, 3] {
        harness.add(node(number));
    }
    let db = harness.create(db);
    harness.settle();
    let home = place(&harness, db);
    let fill = format!("node.id=={home}");
    harness.create(service("busy").replicas(3).constraint(&fill));
    harness.settle();
    (harness, db, home)
}

/// Where the first slot's newest task is.
fn place(harness: &TestHarness, db: ServiceId) -> NodeId {
    harness.live(db)[0].node.expect("it has a node")
}

fn waiting(harness: &TestHarness, db: ServiceId) -> Option<String> {
    let task = harness.live(db).into_iter().max_by_key(|task| task.created_at).unwrap();
    (task.status.state == TaskState::Pending).then(|| task.status.message.to_string())
}

fn lose(harness: &mut TestHarness, node: NodeId) {
    harness.offline.insert(node);
    harness.run_for(Duration::from_secs(10));
}

#[test]
fn a_task_returns_to_its_data_whatever_room_others_have() {
    let (mut harness, db, home) = harness(service("db").volume("data"));
    harness.fail_one(db);
    harness.settle();
    assert_eq!(place(&harness, db), home);
    for order in [RolloutOrder::StopFirst, RolloutOrder::StartFirst] {
        harness.update(db, |spec| {
            spec.update.order = order;
            spec.task.force_update += 1;
        });
        harness.pass();
        let to_run = harness.live(db).iter().filter(|task| task.desired == DesiredState::Running).count();
        assert_eq!(to_run, 0, "two tasks don't write to the same data");
        harness.settle();
        assert_eq!((place(&harness, db), waiting(&harness, db)), (home, None));
    }
    harness.rollback(db);
    harness.settle();
    assert_eq!(place(&harness, db), home);
}

#[test]
fn what_holds_no_data_of_its_own_goes_anywhere() {
    let labelled = |value: &str| VolumeOptions {
        labels: [(ANYWHERE_LABEL.to_owned(), value.to_owned())].into(),
        ..VolumeOptions::default()
    };
    let device = VolumeDevice { kind: "nfs".into(), source: ":/data".into(), options: String::new() };
    let free = [
        MountKind::Volume { name: None, options: VolumeOptions::default() },
        MountKind::Tmpfs { size_bytes: None, mode: None, options: Default::default() },
        volume("nas", VolumeOptions { device: Some(device), ..VolumeOptions::default() }),
        volume("scratch-{{.Task.ID}}", VolumeOptions::default()),
        volume("cache", labelled("true")),
    ];
    for kind in free {
        let (mut harness, db, home) = harness(service("db").mount(kind.clone()));
        harness.fail_one(db);
        harness.settle();
        assert_ne!(place(&harness, db), home, "{kind:?}");
    }
    let (mut harness, db, home) =
        harness(service("db").mount(volume("data-{{.Task.Slot}}", labelled("false"))));
    harness.fail_one(db);
    harness.settle();
    assert_eq!(place(&harness, db), home);
}

#[test]
fn a_person_may_let_two_tasks_have_a_volume_at_once() {
    let labels = [(SHARED_LABEL.to_owned(), "true".to_owned())].into();
    let uploads = volume("uploads", VolumeOptions { labels, ..VolumeOptions::default() });
    let (mut harness, web, home) = harness(service("web").mount(uploads).order(RolloutOrder::StartFirst));
    harness.update_image(web, "app:2");
    harness.pass();
    let live: Vec<_> = harness.live(web).iter().map(|task| (task.desired, task.node)).collect();
    assert_eq!(live, [(DesiredState::Running, Some(home)); 2]);
}

#[test]
fn a_task_waits_for_a_node_that_is_drained_and_says_so() {
    for order in [RolloutOrder::StopFirst, RolloutOrder::StartFirst] {
        let (mut harness, db, home) = harness(service("db").volume("data-{{.Task.Slot}}").order(order));
        harness.drain(home);
        harness.settle();
        let name = format!("node-{}", home.bits());
        assert_eq!(
            waiting(&harness, db).unwrap(),
            format!(
                "cannot return to its data (volume data-1 on node {name}): drained; to start it elsewhere without the data: shoal \
                 service leave-data db.1"
            )
        );
        assert!(harness.state.tasks_on(home).all(|task| task.status.state.is_terminal()), "it is empty");
        harness.edit_node(home, |node| node.spec.availability = Availability::Active);
        harness.settle();
        assert_eq!((place(&harness, db), waiting(&harness, db)), (home, None));
    }
}

#[test]
fn a_task_waits_for_room_beside_its_data() {
    let (mut harness, db, home) = harness(service("db").volume("data").memory(1 << 30));
    harness.fail_one(db);
    harness.update(db, |spec| spec.task.reservations.memory_bytes = 16 << 30);
    harness.settle();
    let said = waiting(&harness, db).unwrap();
    assert!(said.contains("out of memory (needs 16 GiB"), "{said}");
    harness.edit_node(home, |node| node.description.as_mut().unwrap().memory_bytes = 32 << 30);
    harness.settle();
    assert_eq!(place(&harness, db), home);
}

#[test]
fn a_new_service_waits_until_a_removed_one_of_its_name_has_let_its_data_go() {
    let (mut harness, old, home) = harness(service("db").volume("data"));
    let before = harness.live(old)[0].clone();
    harness.remove(old);
    let new = harness.create(service("db").volume("data"));
    (0..3).for_each(|_| drop(harness.pass()));
    let said = waiting(&harness, new).unwrap();
    assert!(said.contains("the previous task has not stopped there"), "{said}");
    harness.report(&before, TaskState::Shutdown);
    harness.settle();
    assert_eq!((place(&harness, new), waiting(&harness, new)), (home, None));
}

#[test]
fn a_database_that_has_filled_its_disk_may_start_there_to_make_room() {
    let (mut harness, db, home) = harness(service("db").volume("data"));
    harness.edit_node(home, |node| node.description.as_mut().unwrap().disk.pressure = "full".into());
    harness.fail_one(db);
    harness.settle();
    assert_eq!((place(&harness, db), waiting(&harness, db)), (home, None));
}

#[test]
fn an_update_leaves_a_task_alone_whose_node_would_not_take_the_next_one() {
    let (mut harness, db, home) = harness(service("db").volume("data"));
    let before = harness.live(db)[0].id;
    harness.edit_node(home, |node| node.spec.availability = Availability::Pause);
    harness.update_image(db, "app:2");
    harness.settle();
    assert_eq!(harness.live(db).iter().map(|task| task.id).collect::<Vec<_>>(), [before]);
    harness.edit_node(home, |node| node.spec.availability = Availability::Active);
    harness.settle();
    assert_ne!(harness.live(db)[0].id, before);
    assert_eq!((place(&harness, db), waiting(&harness, db)), (home, None));
}

#[test]
fn a_node_that_comes_back_with_an_outdated_task_gets_the_new_one_when_that_has_ended() {
    let (mut harness, db, home) = harness(service("db").volume("data"));
    let old = harness.live(db)[0].clone();
    lose(&mut harness, home);
    assert!(waiting(&harness, db).unwrap().contains(": down;"));
    harness.update_image(db, "app:2");
    harness.pass();
    harness.offline.remove(&home);
    harness.pass();
    let said = waiting(&harness, db).unwrap();
    assert!(said.contains("the previous task has not stopped there"), "{said}");
    harness.report(&old, TaskState::Shutdown);
    harness.pass();
    assert_eq!(place(&harness, db), home);
}

#[test]
fn after_node_rm_a_task_waits_until_it_leaves_its_data() {
    let (mut harness, db, home) = harness(service("db").volume("data"));
    lose(&mut harness, home);
    assert!(waiting(&harness, db).is_some());
    harness.remove_node(home);
    harness.settle();
    assert!(waiting(&harness, db).unwrap().contains("the node was removed"));
    harness.apply(&crate::requests::data::leave(&harness.state, &harness.service(db), None).unwrap());
    harness.settle();
    assert_eq!(waiting(&harness, db), None);
    assert_ne!(place(&harness, db), home);
}

#[test]
fn a_service_that_is_removed_and_created_again_finds_its_data() {
    let (mut harness, db, home) = harness(service("db").volume("data"));
    harness.remove(db);
    harness.settle();
    let other = harness.create(service("other").of_stack("shop").volume("data"));
    let again = harness.create(service("db").of_stack("shop").volume("data"));
    harness.settle();
    assert_eq!(place(&harness, again), home);
    assert_eq!(place(&harness, other), home);
}

#[test]
fn a_service_that_grows_again_finds_the_data_of_each_slot() {
    let (mut harness, db, _) = harness(service("db").volume("data").replicas(3));
    let places = |harness: &TestHarness| {
        harness.live(db).iter().map(|task| (task.slot, task.node)).collect::<Vec<_>>()
    };
    let before = places(&harness);
    harness.scale(db, 1);
    harness.settle();
    assert_eq!(places(&harness), before[..1], "the highest numbers go first");
    harness.scale(db, 3);
    harness.settle();
    assert_eq!(places(&harness), before);
}

#[test]
fn a_rollback_returns_to_the_volume_of_the_spec_before() {
    let (mut harness, db, home) = harness(service("db").volume("old"));
    harness.update(db, |spec| {
        spec.task.container.mounts[0].kind = volume("new", VolumeOptions::default());
    });
    harness.settle();
    assert_ne!(place(&harness, db), home);
    harness.rollback(db);
    harness.settle();
    assert_eq!(place(&harness, db), home);
}

#[test]
fn services_that_are_gone_leave_no_more_than_so_much_behind() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let kept = harness.create(service("kept").volume("data"));
    harness.settle();
    let slots = |state: &State, name: &str| state.slots_with_data(&name.parse().unwrap()).len();
    for name in ["a", "b", "c"] {
        let gone = harness.create(service(name).volume(name).replicas(600));
        harness.settle();
        harness.remove(gone);
        harness.settle();
    }
    let state = &harness.state;
    assert_eq!((slots(state, "a"), slots(state, "b"), slots(state, "c")), (0, 400, 600));
    assert_eq!(slots(state, "kept"), 1);
    assert!(harness.state.service(kept).is_some());
    assert_eq!(State::from_image(state.to_image()).as_ref(), Ok(state));
}

#[test]
fn an_explanation_names_the_node_with_the_data() {
    let (mut harness, db, home) = harness(service("db").volume("data"));
    harness.drain(home);
    harness.settle();
    let fits =
        crate::scheduler::fits(&harness.state, &harness.service(db), &harness.liveness, harness.now).unwrap();
    for fit in fits {
        let expected = if fit.node == home { "drained" } else { "lacks the task's data (volume data)" };
        assert_eq!((fit.reasons.join("; ").as_str(), fit.is_next), (expected, false));
    }
}

#[test]
fn a_service_that_names_a_new_volume_with_each_deployment_keeps_the_newest() {
    let (mut harness, db, _) = harness(service("db").volume("data-0"));
    let name = |harness: &mut TestHarness, number: u32| {
        let data = volume(&format!("data-{number}"), VolumeOptions::default());
        harness.update(db, |spec| spec.task.container.mounts[0].kind = data);
        harness.settle();
    };
    (1..50).for_each(|number| name(&mut harness, number));
    // It was used again.
    name(&mut harness, 0);
    (50..101).for_each(|number| name(&mut harness, number));
    let has = |number: u32| {
        let spec = service("db").volume(&format!("data-{number}")).build();
        harness.state.homes_of(&spec, SlotKey::Replica(1)).next().is_some()
    };
    let known: Vec<u32> = (0..101).filter(|number| has(*number)).collect();
    assert_eq!(known, [vec![0], (2..101).collect()].concat());
}

#[test]
fn a_global_task_is_stopped_before_the_next_one_writes_to_its_volume() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let agent = harness.create(service("agent").global().volume("data").order(RolloutOrder::StartFirst));
    harness.settle();
    harness.update_image(agent, "app:2");
    harness.pass();
    assert_eq!(harness.live(agent).iter().filter(|task| task.desired == DesiredState::Running).count(), 0);
    harness.settle();
    assert_eq!(harness.live(agent).len(), 1);
}
