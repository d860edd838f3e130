//! Updates that reach a few slots first.

use super::{harness, images, rollout, web};
use crate::{
    requests::service::Control,
    testing::{BROKEN_IMAGE, ServiceBuilder, TestHarness},
    updater::edge_canary,
};
use proto::model::{EdgeCanary, FailureAction, RolloutCounts, RolloutState, ServiceId};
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

fn weighted() -> ServiceBuilder {
    with_canary().route("shop.test", 8000).update(|config| config.canary_weight = Some(5))
}

#[test]
fn a_weight_holds_from_before_the_first_canary_exists_until_the_promotion() {
    let (mut harness, id) = harness(weighted());
    assert_eq!(edge_canary(&harness.service(id)), None);
    harness.update_image(id, "app:2");
    let weight = Some(EdgeCanary { task_version: harness.service(id).task_version, weight: 5 });
    assert_eq!(edge_canary(&harness.service(id)), weight);
    harness.settle();
    assert_eq!(edge_canary(&harness.service(id)), weight);
    harness.control(id, Control::Promote).unwrap();
    assert_eq!(edge_canary(&harness.service(id)), None);
}

#[test]
fn weighted_canaries_get_no_requests_while_they_are_rolled_back() {
    let (mut harness, id) = held(weighted());
    let task_version = harness.service(id).task_version;
    harness.control(id, Control::Cancel).unwrap();
    assert_eq!(edge_canary(&harness.service(id)), Some(EdgeCanary { task_version, weight: 0 }));
    harness.settle();
    assert_eq!(edge_canary(&harness.service(id)), None);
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
