//! A slot whose task does not run in time counts as failed.

use super::{harness, images, rollout, web};
use crate::{
    queries::contacts::Liveness,
    testing::{ServiceBuilder, TestHarness},
};
use proto::model::{FailureAction, RolloutConfig, RolloutOrder, RolloutState, ServiceSpec, Task};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(300);

fn with_deadline(action: FailureAction) -> ServiceBuilder {
    web().update(|config| {
        *config = RolloutConfig { progress_deadline: DEADLINE, failure_action: action, ..config.clone() };
    })
}

fn needs_too_much(spec: &mut ServiceSpec) {
    spec.task.reservations.memory_bytes = 16 << 30;
    spec.task.container.image = "app:2".into();
}

#[test]
fn a_task_that_finds_no_node_ends_in_the_failure_action() {
    let expected = [
        (FailureAction::Pause, RolloutState::Paused, "app:1 x4"),
        (FailureAction::Rollback, RolloutState::RolledBack, "app:1 x4"),
        (FailureAction::Continue, RolloutState::Completed, "app:2 x4"),
    ];
    for (action, state, then) in expected {
        let (mut harness, id) = harness(with_deadline(action));
        harness.update(id, needs_too_much);
        harness.run_for(DEADLINE - Duration::from_millis(1));
        assert_eq!(rollout(&harness, id).state, RolloutState::Updating);
        harness.settle();
        let rollout = rollout(&harness, id);
        assert_eq!((rollout.state, images(&harness, id).as_str()), (state, then), "{}", rollout.message);
    }
}

#[test]
fn the_message_says_which_task_waited_for_what() {
    let (mut harness, id) = harness(with_deadline(FailureAction::Pause));
    harness.update(id, needs_too_much);
    harness.settle();
    let message = rollout(&harness, id).message;
    assert!(message.contains("of slot 1, which is not running after 300s: no suitable node"), "{message}");
}

#[test]
fn without_a_deadline_an_update_waits_for_ever() {
    let (mut harness, id) = harness(web().update(|config| config.progress_deadline = Duration::ZERO));
    harness.update(id, needs_too_much);
    harness.run_for(Duration::from_secs(7 * 86_400));
    assert_eq!(rollout(&harness, id).state, RolloutState::Updating);
}

#[test]
fn a_leader_that_is_new_hears_the_nodes_before_it_finds_a_task_late() {
    let (mut harness, id) = harness(with_deadline(FailureAction::Pause));
    harness.update(id, needs_too_much);
    harness.run_for(Duration::from_secs(10));
    // Nobody led for an hour; what ran up meanwhile is not reported yet.
    harness.now = harness.now + Duration::from_secs(3600);
    harness.liveness = Liveness { leader_since: harness.now, ..harness.liveness.clone() };
    harness.pass();
    assert_eq!(rollout(&harness, id).state, RolloutState::Updating);
    harness.settle();
    assert_eq!(rollout(&harness, id).state, RolloutState::Paused);
}

/// Returns a service of one replica whose task may take an hour to stop.
fn slow_to_stop(order: RolloutOrder) -> (TestHarness, std::sync::Arc<Task>) {
    let (mut harness, id) = harness(with_deadline(FailureAction::Pause).replicas(1).order(order));
    harness.update(id, |spec| spec.task.container.stop_grace_period = Some(Duration::from_secs(3600)));
    harness.settle();
    let task = harness.live(id).remove(0);
    (harness, task)
}

/// Lets time pass, in which all tasks but `slow` do as they are asked.
fn run_beside(harness: &mut TestHarness, slow: &Task, span: Duration) {
    for _ in 0..20 {
        harness.pass();
        let others = harness.tasks(slow.service).into_iter().map(|task| task.id).filter(|id| *id != slow.id);
        harness.agents_obey_for(&others.collect());
        harness.now = harness.now + span / 20;
    }
}

#[test]
fn the_time_that_the_old_task_takes_to_stop_does_not_count() {
    let (mut harness, old) = slow_to_stop(RolloutOrder::StopFirst);
    harness.update_image(old.service, "app:2");
    run_beside(&mut harness, &old, DEADLINE * 3);
    harness.settle();
    assert_eq!(rollout(&harness, old.service).state, RolloutState::Completed);
}

#[test]
fn a_start_first_rollback_does_not_wait_for_a_task_that_still_drains() {
    let (mut harness, old) = slow_to_stop(RolloutOrder::StartFirst);
    for image in ["app:2", "app:1"] {
        harness.update_image(old.service, image);
        run_beside(&mut harness, &old, Duration::from_secs(20));
        assert_eq!(images(&harness, old.service), format!("{image} x1"));
    }
}
