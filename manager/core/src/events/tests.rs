//! What people are told of changes that a cluster in memory goes through.

use super::*;
use crate::{
    state::Change,
    testing::{TestHarness, network_spec, node, service},
};
use proto::model::{
    DiskCondition, ExitStatus, Reclaimed, Roll, ServiceMode, TaskState, TaskStatus, Timestamp,
};
use std::time::Duration;

/// What a change of a cluster makes known: `KIND ACTION NAME`, and what is said of old and new.
fn told(harness: &mut TestHarness, change: impl FnOnce(&mut TestHarness)) -> Vec<String> {
    let old = harness.state.clone();
    change(harness);
    let events = between(&old, &harness.state, &[]);
    let text = |event: &ClusterEvent| {
        let attributes = event.attributes();
        let name = attributes["name"].split('.').take(2).collect::<Vec<_>>().join(".");
        let changed = |(name, value): (&String, &String)| {
            let is_shown = name.ends_with(".old") || name.ends_with(".new") || name == "exitCode";
            is_shown.then(|| format!(" {name}={value}"))
        };
        let changed: String = attributes.iter().filter_map(changed).collect();
        format!("{} {} {name}{changed}", event.kind, event.action)
    };
    events.iter().map(text).collect()
}

#[test]
fn a_service_is_created_updated_with_what_differs_and_removed_once() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let mut web = None;
    let created = told(&mut harness, |harness| web = Some(harness.create(service("web").image("nginx:1"))));
    assert_eq!(created, ["service create web"]);
    let web = web.unwrap();
    assert_eq!(told(&mut harness, |harness| _ = harness.settle()), ["container start web.1"]);
    let updated = told(&mut harness, |harness| {
        harness.update(web, |spec| {
            spec.task.container.image = "nginx:2".into();
            spec.mode = ServiceMode::Replicated { replicas: 2 };
        });
    });
    let said = "service update web image.new=nginx:2 image.old=nginx:1 replicas.new=2 replicas.old=1";
    assert!(updated[0].starts_with(said), "{updated:?}");
    harness.settle();
    let removed = told(&mut harness, |harness| harness.remove(web));
    assert_eq!(removed, ["service remove web"]);
    let gone = told(&mut harness, |harness| _ = harness.settle());
    assert!(
        harness.state.service(web).is_none() && !gone.iter().any(|it| it.starts_with("service")),
        "{gone:?}"
    );
}

#[test]
fn the_stages_of_an_update_are_told_and_its_single_slots_are_not() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").replicas(5).image("nginx:1"));
    harness.settle();
    let mut stages = told(&mut harness, |harness| harness.update_image(web, "nginx:2"));
    for _ in 0..100 {
        stages.extend(told(&mut harness, |harness| {
            harness.pass();
            harness.agents_obey();
            harness.now = harness.now + std::time::Duration::from_secs(1);
        }));
    }
    stages.retain(|event| event.starts_with("service"));
    assert_eq!(
        stages,
        [
            "service update web image.new=nginx:2 image.old=nginx:1 updatestate.new=updating",
            "service update web updatestate.new=completed updatestate.old=updating"
        ]
    );
}

#[test]
fn nodes_networks_and_secrets_are_told_of_by_name() {
    let mut harness = TestHarness::new();
    let first = harness.add(node(1));
    let drained = told(&mut harness, |harness| harness.drain(first));
    assert_eq!(drained, ["node update node-1 availability.new=drain availability.old=active"]);
    let said_again = told(&mut harness, |harness| {
        harness.edit_node(first, |node| node.description.as_mut().unwrap().version = "0.2.0".into());
    });
    assert_eq!(said_again, [""; 0]);
    assert_eq!(
        told(&mut harness, |harness| _ = harness.add_network(network_spec("front"))),
        ["network create front"]
    );
    let mut key = None;
    assert_eq!(
        told(&mut harness, |harness| key = Some(harness.add_secret("key", "a"))),
        ["secret create key"]
    );
    let renewed = told(&mut harness, |harness| _ = harness.update_payload(key.unwrap(), "b", Roll::Restart));
    assert_eq!(renewed, ["secret update key"]);
}

#[test]
fn a_full_disk_is_told_and_the_images_that_went_are_named_once() {
    let mut harness = TestHarness::new();
    let first = harness.add(node(1));
    let said = |harness: &mut TestHarness, disk: DiskCondition| {
        harness.edit_node(first, |node| node.description.as_mut().unwrap().disk = disk.clone());
    };
    let full = DiskCondition { pressure: "full".into(), reclaimed: None };
    let told_full = told(&mut harness, |harness| said(harness, full.clone()));
    assert_eq!(told_full, ["node update node-1 pressure.new=full pressure.old="]);
    let reclaimed = Reclaimed { at: Timestamp(1), bytes: 7, images: "app:1".into() };
    let after = DiskCondition { reclaimed: Some(reclaimed), ..full };
    assert_eq!(told(&mut harness, |harness| said(harness, after.clone())), ["image prune app:1"]);
    let recovered = DiskCondition { pressure: String::new(), ..after };
    let told_recovered = told(&mut harness, |harness| said(harness, recovered));
    assert_eq!(told_recovered, ["node update node-1 pressure.new= pressure.old=full"]);
}

#[test]
fn a_container_whose_processes_run_out_of_memory_is_told_each_time_there_are_more() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").replicas(2));
    harness.settle();
    let tasks = harness.live(web);
    let killed = |slot: usize, oom_kills: u32| {
        let message = format!("{oom_kills} so far").into();
        TaskStatus { oom_kills, message, ..tasks[slot].status.clone() }
    };
    let mut reported = |slot: usize, status: TaskStatus| {
        let report = Change::ReportStatus { task: tasks[slot].id, status };
        told(&mut harness, |harness| harness.change(report))
    };
    assert_eq!(reported(0, killed(0, 1)), ["container oom web.1"]);
    assert_eq!(reported(0, killed(0, 3)), ["container oom web.1"]);
    let exit = Some(ExitStatus { code: 137, oom_killed: true });
    let failed = |status: TaskStatus| TaskStatus { state: TaskState::Failed, exit, ..status };
    // The last one has ended it.
    let both = |name: &str| [format!("container oom {name}"), format!("container die {name} exitCode=137")];
    assert_eq!(reported(0, failed(killed(0, 4))), both("web.1"));
    // It was over before anybody had counted.
    assert_eq!(reported(1, failed(killed(1, 0))), both("web.2"));
}

#[test]
fn a_change_of_leader_is_told_of_both_managers() {
    let mut harness = TestHarness::new();
    for number in [1, 2] {
        harness.add(node(number).manager());
    }
    let events = leader_change(&harness.state, 1, 2);
    let told: Vec<_> =
        events.iter().map(|event| (&*event.attributes["name"], &*event.attributes["leader.new"])).collect();
    assert_eq!(told, [("node-1", "false"), ("node-2", "true")]);
    assert!(events[0].version > harness.state.version());
}

#[test]
fn only_the_objects_that_are_named_are_compared() {
    let mut harness = TestHarness::new();
    let old = harness.state.clone();
    let (front, back) =
        (harness.add_network(network_spec("front")), harness.add_network(network_spec("back")));
    let changed = Event { object: ObjectId::Network(back), kind: crate::state::EventKind::Put, node: None };
    let events = between(&old, &harness.state, &[changed]);
    assert_eq!(events.iter().map(|event| event.id.clone()).collect::<Vec<_>>(), [back.to_string()]);
    let all = between(&old, &harness.state, &[]);
    assert_eq!(
        all.iter().map(|event| event.id.clone()).collect::<Vec<_>>(),
        [front.to_string(), back.to_string()]
    );
}

#[test]
fn a_container_that_fails_at_once_has_started_and_died() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web"));
    harness.settle();
    let task = harness.live(web)[0].clone();
    let died = told(&mut harness, |harness| harness.report(&task, TaskState::Failed));
    assert_eq!(died, ["container die web.1"]);
    let never_seen = containers::changes(None, harness.state.task(task.id).unwrap());
    assert_eq!(never_seen.iter().map(|event| event.action).collect::<Vec<_>>(), [Action::Start, Action::Die]);
}

#[test]
fn what_becomes_of_the_times_of_a_schedule_is_told() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.create(service("report").job(1, 1).at("*/10 * * * *"));
    harness.run_for(Duration::ZERO);
    let minutes = |minutes: u64| Duration::from_secs(60 * minutes);
    let begun = told(&mut harness, |harness| harness.run_for(minutes(10)));
    assert!(begun.contains(&"service job_run: begun report".to_owned()), "{begun:?}");
    assert_eq!(
        told(&mut harness, |harness| harness.run_for(minutes(10))),
        ["service job_run: skipped report"]
    );
    let missed = told(&mut harness, |harness| {
        harness.now = harness.now + minutes(45);
        harness.run_for(minutes(1));
    });
    assert_eq!(missed[0], "service job_run: missed report");
}
