//! What counts as a failure of a rollout, and what follows.

use super::{harness, images, rollout, web};
use crate::testing::{BROKEN_IMAGE, MISSING_IMAGE};
use proto::model::{FailureAction, RestartCondition, RolloutConfig, RolloutOrder, RolloutState, TaskState};
use std::time::Duration;

#[test]
fn a_failure_pauses_the_update_and_names_the_task() {
    for (image, expected) in [(BROKEN_IMAGE, "app:1 x3, broken x1"), (MISSING_IMAGE, "app:1 x4")] {
        let (mut harness, id) = harness(web());
        harness.update_image(id, image);
        harness.run_for(Duration::from_secs(60));
        assert_eq!(images(&harness, id), expected);
        let rollout = rollout(&harness, id);
        assert_eq!(rollout.state, RolloutState::Paused);
        assert!(rollout.message.starts_with("update paused due to failure or early termination of task "));
        harness.run_for(Duration::from_secs(3600));
        assert_eq!(images(&harness, id), expected);
    }
}

#[test]
fn a_task_that_ends_while_it_is_watched_is_a_failure_and_later_it_is_none() {
    for (after_ms, expected) in [(4_999, RolloutState::Paused), (5_000, RolloutState::Completed)] {
        let (mut harness, id) = harness(web().replicas(1));
        harness.update_image(id, "app:2");
        harness.run_for(Duration::from_millis(after_ms));
        harness.fail_one(id);
        harness.settle();
        assert_eq!(rollout(&harness, id).state, expected);
    }
}

#[test]
fn a_task_that_completes_is_a_failure_only_if_it_was_to_go_on() {
    let conditions = [
        (RestartCondition::Any, RolloutState::Paused),
        (RestartCondition::OnFailure, RolloutState::Completed),
    ];
    for (condition, expected) in conditions {
        let (mut harness, id) = harness(web().replicas(1).restart(|policy| policy.condition = condition));
        harness.update_image(id, "app:2");
        harness.run_for(Duration::from_secs(1));
        let task = harness.live(id)[0].clone();
        harness.report(&task, TaskState::Complete);
        harness.settle();
        assert_eq!(rollout(&harness, id).state, expected);
    }
}

#[test]
fn failures_up_to_the_ratio_are_tolerated() {
    let (mut harness, id) = harness(web().update(|config| config.max_failure_ratio = 0.25));
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    harness.fail_one(id);
    harness.settle();
    let rollout = rollout(&harness, id);
    let expected = (RolloutState::Completed, "update completed, 1 of 4 slots failed");
    assert_eq!((rollout.state, rollout.message.as_str()), expected);
    assert_eq!(images(&harness, id), "app:2 x4");
}

#[test]
fn with_continue_every_slot_is_updated_whatever_becomes_of_it() {
    let (mut harness, id) = harness(web().update(|config| config.failure_action = FailureAction::Continue));
    harness.update_image(id, BROKEN_IMAGE);
    harness.run_for(Duration::from_secs(60));
    assert_eq!(images(&harness, id), format!("{BROKEN_IMAGE} x4"));
    assert_eq!(rollout(&harness, id).message, "update completed, 4 of 4 slots failed");
}

#[test]
fn a_failed_update_is_rolled_back_to_the_tasks_that_still_run() {
    let (mut harness, id) = harness(web().update(|config| config.failure_action = FailureAction::Rollback));
    let before: Vec<_> = harness.live(id).iter().map(|task| task.id).collect();
    harness.update_image(id, BROKEN_IMAGE);
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x4");
    let kept = harness.live(id).iter().filter(|task| before.contains(&task.id)).count();
    assert_eq!(kept, 3);
    let rollout = rollout(&harness, id);
    assert_eq!(rollout.state, RolloutState::RolledBack);
    assert!(rollout.message.starts_with("rollback completed; update rolled back due to failure"));
    assert_eq!(harness.service(id).previous, None);
}

#[test]
fn with_start_first_a_failed_update_costs_no_task() {
    let action = |config: &mut RolloutConfig| config.failure_action = FailureAction::Rollback;
    let (mut harness, id) = harness(web().order(RolloutOrder::StartFirst).update(action));
    let before: Vec<_> = harness.live(id).iter().map(|task| task.id).collect();
    harness.update_image(id, BROKEN_IMAGE);
    harness.settle();
    assert_eq!(harness.live(id).iter().map(|task| task.id).collect::<Vec<_>>(), before);
}

#[test]
fn a_rollback_that_fails_is_paused_and_not_rolled_back() {
    let action = |config: &mut RolloutConfig| config.failure_action = FailureAction::Rollback;
    let (mut harness, id) = harness(web().update(action));
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    harness.rollback(id);
    // What it goes back to does not work any more.
    harness.run_for(Duration::from_secs(1));
    harness.fail_one(id);
    harness.run_for(Duration::from_secs(60));
    let rollout = rollout(&harness, id);
    assert_eq!(rollout.state, RolloutState::RollbackPaused);
    assert!(rollout.message.starts_with("rollback paused due to failure"));
}

#[test]
fn a_new_task_that_loses_its_node_is_no_failure() {
    let (mut harness, id) = harness(web());
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    let lost = harness.live(id)[0].node.unwrap();
    harness.offline.insert(lost);
    harness.settle();
    assert_eq!(rollout(&harness, id).message, "update completed");
    assert_eq!(images(&harness, id), "app:2 x4");
}

#[test]
fn a_rollback_does_not_wait_for_the_restart_delay() {
    for (image, parallelism) in [(BROKEN_IMAGE, 1), (MISSING_IMAGE, 1), (BROKEN_IMAGE, 2), (MISSING_IMAGE, 0)]
    {
        let service =
            web().parallelism(parallelism).restart(|policy| policy.delay = Duration::from_secs(600));
        let (mut harness, id) =
            harness(service.update(|config| config.failure_action = FailureAction::Rollback));
        harness.update_image(id, image);
        harness.run_for(Duration::from_secs(1));
        assert_eq!(images(&harness, id), "app:1 x4", "{image} {parallelism}");
        let running = harness.live(id).iter().filter(|task| task.status.state == TaskState::Running).count();
        assert_eq!(running, 4, "{image} {parallelism}");
    }
}
