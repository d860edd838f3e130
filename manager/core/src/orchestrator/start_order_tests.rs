use crate::testing::{ServiceBuilder, TestHarness, node, service, stack};
use proto::model::{DesiredState, NodeId, ServiceId, StackCondition, TaskState};
use std::time::Duration;

/// Runs `app`, which depends on `db`. Restarts take 30 s for `db`, and no time for `app`.
fn shop(app: ServiceBuilder) -> (TestHarness, NodeId, [ServiceId; 2]) {
    let mut harness = TestHarness::new();
    let node = harness.add(node(1));
    let db = service("db").restart(|it| it.delay = Duration::from_secs(30));
    let app = app.restart(|it| it.delay = Duration::ZERO);
    harness
        .deploy(stack("shop").service(db).service(app).after("db", StackCondition::Healthy), false)
        .unwrap();
    harness.settle();
    let ids = ["db", "app"].map(|name| harness.state.service_named(&name.parse().unwrap()).unwrap().id);
    (harness, node, ids)
}

fn state_after(harness: &mut TestHarness, seconds: u64, service: ServiceId) -> TaskState {
    harness.run_for(Duration::from_secs(seconds));
    harness.live(service)[0].status.state
}

#[test]
fn after_a_reboot_a_task_waits_for_its_dependency() {
    for app in [service("app"), service("app").global()] {
        let (mut harness, _, [db, app]) = shop(app);
        [db, app].into_iter().for_each(|id| harness.fail_one(id));
        assert_eq!(state_after(&mut harness, 29, app), TaskState::Ready);
        assert_eq!(state_after(&mut harness, 2, app), TaskState::Running);
    }
}

#[test]
fn the_order_also_holds_on_a_node_that_was_down() {
    let (mut harness, node, [db, app]) = shop(service("app"));
    let tasks = [db, app].map(|id| harness.live(id).remove(0));
    harness.offline.insert(node);
    harness.run_for(Duration::from_secs(600));
    harness.offline.clear();
    harness.pass();
    tasks.iter().for_each(|task| harness.report(task, TaskState::Failed));
    harness.pass();
    assert_eq!([db, app].map(|id| harness.live(id)[0].desired), [DesiredState::Running, DesiredState::Ready]);
    assert_eq!(state_after(&mut harness, 6, app), TaskState::Running);
}

#[test]
fn the_wait_ends_after_two_minutes() {
    let (mut harness, _, [db, app]) = shop(service("app"));
    harness.unready_one(db);
    harness.fail_one(app);
    assert_eq!(state_after(&mut harness, 119, app), TaskState::Ready);
    assert_eq!(state_after(&mut harness, 2, app), TaskState::Running);
}

#[test]
fn a_dependency_that_is_healthy_or_has_no_tasks_delays_nothing() {
    for replicas in [1, 0] {
        let (mut harness, _, [db, app]) = shop(service("app"));
        harness.scale(db, replicas);
        harness.fail_one(app);
        assert_eq!(state_after(&mut harness, 0, app), TaskState::Running);
    }
}

#[test]
fn a_new_leader_does_not_trust_the_status_that_a_dependency_had_before_the_boot() {
    let (mut harness, _, [db, app]) = shop(service("app"));
    harness.run_for(Duration::from_secs(60));
    harness.liveness.leader_since = harness.now;
    harness.fail_one(app);
    assert_eq!(state_after(&mut harness, 9, app), TaskState::Ready);
    harness.fail_one(db);
    assert_eq!(state_after(&mut harness, 29, app), TaskState::Ready);
    assert_eq!(state_after(&mut harness, 2, app), TaskState::Running);
}

#[test]
fn a_task_names_its_dependency_while_it_waits() {
    let (mut harness, _, [db, app]) = shop(service("app"));
    [db, app].into_iter().for_each(|id| harness.fail_one(id));
    let mut messages_after = |seconds| {
        harness.run_for(Duration::from_secs(seconds));
        [db, app].map(|id| super::waiting_message(&harness.state, &harness.live(id)[0], harness.now))
    };
    let expected = "waiting for db to be healthy (depends_on, at most 120 s)";
    assert_eq!(messages_after(29), [None, Some(expected.to_owned())]);
    assert_eq!(messages_after(2), [None, None]);
}

fn stopping(harness: &TestHarness, services: [ServiceId; 2]) -> [bool; 2] {
    services.map(|id| harness.live(id).iter().all(|task| task.status.state != TaskState::Running))
}

#[test]
fn a_drain_and_a_removal_stop_a_dependency_after_its_dependents_or_after_30_seconds() {
    for (removes, hangs) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut harness, node, [db, app]) = shop(service("app"));
        let task = harness.live(app).remove(0);
        if removes {
            let stack = harness.state.stacks().next().unwrap().clone();
            let removed = crate::requests::stack::remove(&harness.state, &stack, harness.now).unwrap();
            harness.apply(&removed.transaction);
        } else {
            let now = harness.now;
            harness.edit_node(node, |node| node.updated_at = now);
            harness.drain(node);
        }
        harness.pass();
        assert_eq!(stopping(&harness, [db, app]), [false, true], "{removes}");
        if hangs {
            harness.now = harness.now + Duration::from_secs(30);
            harness.hear_all();
        } else {
            harness.report(&task, TaskState::Shutdown);
        }
        (0..2).for_each(|_| drop(harness.pass()));
        assert_eq!(stopping(&harness, [db, app]), [true, true], "{removes} {hangs}");
    }
}
