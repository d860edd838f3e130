//! Updates that reach a few slots first.

use super::{harness, images, rollout, web};
use crate::{
    requests::service::Control,
    testing::{BROKEN_IMAGE, ServiceBuilder, TestHarness},
};
use proto::model::{FailureAction, RolloutCounts, RolloutState, ServiceId};
use std::time::Duration;

fn with_canary() -> ServiceBuilder {
    web().update(|config| config.canary = 1)
}

fn held(service: ServiceBuilder) -> (TestHarness, ServiceId) {
    let (mut harness, id) = harness(service);
    harness.update_image(id, "app:2");
    harness.settle();
    assert_eq!(rollout(&harness, id).state, RolloutState::Held);
    (harness, id)
}

#[test]
fn the_others_wait_until_it_is_promoted() {
    let (mut harness, id) = held(with_canary());
    assert_eq!(images(&harness, id), "app:1 x3, app:2 x1");
    assert_eq!(rollout(&harness, id).counts, RolloutCounts { total: 4, done: 1, failed: 0 });
    harness.run_for(Duration::from_secs(86_400));
    assert_eq!(images(&harness, id), "app:1 x3, app:2 x1");
    harness.control(id, Control::Promote).unwrap();
    harness.settle();
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).state),
        ("app:2 x4", RolloutState::Completed)
    );
}

#[test]
fn tasks_that_fail_meanwhile_come_back_with_the_spec_they_had() {
    let (mut harness, id) = held(with_canary());
    for _ in 0..4 {
        harness.fail_one(id);
        harness.settle();
        assert_eq!(images(&harness, id), "app:1 x3, app:2 x1");
    }
    harness.scale(id, 6);
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x5, app:2 x1");
    harness.control(id, Control::Promote).unwrap();
    harness.settle();
    assert_eq!(images(&harness, id), "app:2 x6");
}

#[test]
fn the_way_back_is_to_the_spec_before() {
    for back in [None, Some(Control::Cancel)] {
        let (mut harness, id) = held(with_canary());
        match back {
            None => harness.rollback(id),
            Some(control) => harness.control(id, control).unwrap(),
        }
        harness.settle();
        assert_eq!(
            (images(&harness, id).as_str(), rollout(&harness, id).state),
            ("app:1 x4", RolloutState::RolledBack)
        );
    }
}

#[test]
fn the_tolerated_share_is_of_the_canaries() {
    let (mut harness, id) = harness(with_canary().update(|config| {
        config.canary = 1;
        config.max_failure_ratio = 0.5;
        config.failure_action = FailureAction::Rollback;
    }));
    harness.update_image(id, BROKEN_IMAGE);
    harness.settle();
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).state),
        ("app:1 x4", RolloutState::RolledBack)
    );
}

#[test]
fn as_many_canaries_as_slots_are_no_canaries() {
    let (mut harness, id) = harness(web().update(|config| config.canary = 4));
    harness.update_image(id, "app:2");
    harness.settle();
    assert_eq!(rollout(&harness, id).state, RolloutState::Completed);
}

#[test]
fn another_update_begins_with_canaries_again_and_goes_back_to_what_all_had() {
    let (mut harness, id) = held(with_canary());
    harness.update_image(id, "app:3");
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x3, app:3 x1");
    harness.rollback(id);
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x4");
}

#[test]
fn going_back_by_hand_reaches_every_slot_and_the_spec_that_failed_comes_back_by_no_way() {
    let (mut harness, id) = held(with_canary());
    harness.update_image(id, "app:1");
    harness.pass();
    harness.scale(id, 5);
    harness.fail_one(id);
    harness.settle();
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).state),
        ("app:1 x5", RolloutState::Completed)
    );
    harness.rollback(id);
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x5");
}
