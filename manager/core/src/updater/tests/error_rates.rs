//! Updates that are judged by their tasks' 5xx responses.

use super::{harness, images, rollout, web};
use crate::{
    requests::service::Control,
    testing::{ServiceBuilder, TestHarness},
    updater::{ErrorRates, Latencies, Responses, edge_canary},
};
use proto::model::{FailureAction, RolloutOrder, RolloutState, ServiceId};
use std::time::Duration;

/// A routed service, and the leader's counts of its responses.
struct Scene {
    harness: TestHarness,
    id: ServiceId,
    rates: ErrorRates,
    old_version: u64,
}

impl Scene {
    fn new(service: ServiceBuilder) -> Self {
        let (harness, id) = harness(service.route("shop.test", 8000));
        let old_version = harness.service(id).task_version;
        Self { harness, id, rates: ErrorRates::default(), old_version }
    }

    /// Returns an update that awaits promotion, after the old tasks had these responses.
    fn held(service: ServiceBuilder, total: u64, errors: u64) -> Self {
        let mut scene = Self::new(service.update(|config| config.canary = 1));
        scene.respond(scene.old_version, total, errors);
        scene.harness.update_image(scene.id, "app:2");
        scene.harness.settle();
        scene
    }

    /// Records responses and judges as the leader does; returns the state of the rollout.
    fn respond(&mut self, task_version: u64, total: u64, errors: u64) -> Option<RolloutState> {
        let now = self.harness.now;
        self.rates.record(&self.harness.service(self.id), task_version, Responses::new(total, errors), now);
        while let Some(transaction) = self.rates.judge(&self.harness.state, now).pop() {
            self.harness.apply(&transaction);
        }
        self.harness.service(self.id).rollout.as_ref().map(|rollout| rollout.state)
    }

    fn new_tasks_respond(&mut self, total: u64, errors: u64) -> RolloutState {
        self.respond(self.harness.service(self.id).task_version, total, errors).unwrap()
    }
}

#[test]
fn a_rise_pauses_the_update_with_the_numbers_and_a_resumed_one_is_judged_from_zero() {
    let mut scene = Scene::held(web(), 1000, 5);
    assert_eq!(scene.new_tasks_respond(200, 76), RolloutState::Paused);
    assert_eq!(
        rollout(&scene.harness, scene.id).message,
        "update paused due to 5xx responses: 38.0% of 200 responses of the new tasks, compared with 0.5% of 1000 \
         of the old tasks (--update-max-error-rise 5)"
    );
    scene.harness.control(scene.id, Control::Resume).unwrap();
    scene.harness.settle();
    assert_eq!(scene.new_tasks_respond(50, 0), RolloutState::Held);
}

#[test]
fn a_single_replica_is_rolled_back_in_its_monitor_period_against_the_remembered_baseline() {
    let service = web().replicas(1).update(|config| config.failure_action = FailureAction::Rollback);
    let mut scene = Scene::new(service);
    scene.respond(scene.old_version, 500, 100);
    scene.harness.run_for(Duration::from_secs(3600));
    scene.harness.update_image(scene.id, "app:2");
    scene.harness.run_for(Duration::from_secs(2));
    assert_eq!(images(&scene.harness, scene.id), "app:2 x1");
    assert_eq!(scene.new_tasks_respond(100, 22), RolloutState::Updating);
    assert_eq!(scene.new_tasks_respond(100, 100), RolloutState::RollingBack);
    scene.harness.settle();
    assert_eq!(images(&scene.harness, scene.id), "app:1 x1");
    let message = rollout(&scene.harness, scene.id).message;
    assert!(message.contains("rolled back due to 5xx responses: 61.0% of 200"), "{message}");
}

#[test]
fn a_failure_needs_enough_responses_enough_errors_and_a_significant_rise_above_the_limit() {
    let cases = [
        ((1000, 0), (19, 9), false),
        ((1000, 0), (10, 10), true),
        ((1000, 0), (20, 20), true),
        ((1000, 0), (20, 4), false),
        ((1000, 0), (10_000, 500), false),
        ((1000, 0), (10_000, 510), true),
        ((1000, 200), (25, 9), false),
        ((1000, 200), (250, 90), true),
        ((1000, 1000), (1000, 1000), false),
        ((0, 0), (20, 5), true),
        ((1000, 0), (20, u64::MAX), true),
    ];
    for (old, new, fails) in cases {
        let state = Scene::held(web(), old.0, old.1).new_tasks_respond(new.0, new.1);
        assert_eq!(state == RolloutState::Paused, fails, "{old:?} {new:?}");
    }
}

#[test]
fn continue_and_a_limit_of_100_ignore_errors() {
    let continues = web().update(|config| config.failure_action = FailureAction::Continue);
    for service in [continues, web().update(|config| config.max_error_rise = Some(100))] {
        assert_eq!(Scene::held(service, 100, 0).new_tasks_respond(100, 100), RolloutState::Held);
    }
}

#[test]
fn a_long_healthy_period_does_not_hide_a_canary_that_starts_to_fail() {
    let mut scene = Scene::held(web(), 1000, 0);
    for _ in 0..100 {
        assert_eq!(scene.new_tasks_respond(100, 0), RolloutState::Held);
        scene.harness.run_for(Duration::from_secs(30));
    }
    assert_eq!(scene.new_tasks_respond(100, 50), RolloutState::Paused);
}

#[test]
fn errors_after_the_update_and_during_a_rollback_change_nothing() {
    let mut scene = Scene::new(web());
    scene.harness.update_image(scene.id, "app:2");
    scene.harness.settle();
    assert_eq!(scene.new_tasks_respond(100, 100), RolloutState::Completed);
    scene.harness.rollback(scene.id);
    assert_eq!(scene.new_tasks_respond(1000, 1000), RolloutState::RollingBack);
}

/// Returns an update of one replica, 10 s after its start, of a service that has just had `recent` responses.
fn after_the_monitor_period(recent: u64, monitor_secs: u64) -> Scene {
    let mut scene =
        Scene::new(web().replicas(1).update(|config| config.monitor = Duration::from_secs(monitor_secs)));
    scene.respond(scene.old_version, recent, 0);
    scene.harness.update_image(scene.id, "app:2");
    scene.new_tasks_respond(1, 0);
    scene.harness.run_for(Duration::from_secs(10));
    scene
}

#[test]
fn an_update_waits_for_responses_only_with_recent_traffic_and_the_default_monitor_period() {
    assert_eq!(after_the_monitor_period(120, 5).new_tasks_respond(20, 20), RolloutState::Paused);
    assert_eq!(after_the_monitor_period(10, 5).new_tasks_respond(20, 20), RolloutState::Completed);
    assert_eq!(after_the_monitor_period(120, 1).new_tasks_respond(20, 20), RolloutState::Completed);
}

#[test]
fn the_wait_ends_with_enough_responses_or_reports_that_there_were_too_few() {
    for (responses, secs, has_too_few) in [(20, 1, false), (2, 10, true)] {
        let mut scene = after_the_monitor_period(120, 5);
        scene.new_tasks_respond(responses, 0);
        scene.harness.run_for(Duration::from_secs(secs));
        let ended = rollout(&scene.harness, scene.id);
        assert_eq!((ended.state, ended.message.contains("too few")), (RolloutState::Completed, has_too_few));
    }
}

#[test]
fn with_traffic_the_other_slots_wait_for_the_first_task_s_responses_or_a_timeout() {
    for (responses, secs) in [(20, 1), (0, 10)] {
        let mut scene = Scene::new(web());
        scene.respond(scene.old_version, 100, 0);
        scene.harness.update_image(scene.id, "app:2");
        scene.new_tasks_respond(1, 0);
        scene.harness.run_for(Duration::from_secs(10));
        assert_eq!(images(&scene.harness, scene.id), "app:1 x3, app:2 x1");
        scene.new_tasks_respond(responses, 0);
        scene.harness.run_for(Duration::from_secs(secs));
        assert_eq!(images(&scene.harness, scene.id), "app:2 x4");
    }
}

#[test]
fn the_last_good_task_stays_without_traffic_and_gets_all_of_it_with_the_verdict() {
    let service = web().replicas(2).order(RolloutOrder::StartFirst);
    let mut scene = Scene::new(service.update(|config| config.failure_action = FailureAction::Rollback));
    scene.harness.update_image(scene.id, "app:2");
    scene.harness.run_for(Duration::from_secs(2));
    let live = scene.harness.live(scene.id);
    let standby = live.iter().find(|task| task.task_version == scene.old_version).unwrap().id;
    assert_eq!(images(&scene.harness, scene.id), "app:1 x1, app:2 x2");
    let tables = scene.harness.tables();
    assert!(tables.draining().keys().eq([&standby]));

    let bad = scene.harness.service(scene.id).task_version;
    assert_eq!(scene.new_tasks_respond(10, 10), RolloutState::RollingBack);
    assert!(!tables.next(&scene.harness.state).draining().contains_key(&standby));
    let withdrawn = edge_canary(&scene.harness.service(scene.id)).unwrap();
    assert_eq!((withdrawn.task_version, withdrawn.weight), (bad, 0));
    scene.harness.settle();
    assert_eq!(images(&scene.harness, scene.id), "app:1 x2");
    assert!(scene.harness.live(scene.id).iter().any(|task| task.id == standby));
}

#[test]
fn a_step_fails_on_slow_responses_after_its_first_half() {
    let service = web().order(RolloutOrder::StartFirst).update(|config| {
        (config.canary_steps, config.failure_action) = (vec![5], FailureAction::Rollback);
    });
    let mut scene = Scene::new(service);
    let respond = |scene: &mut Scene, version, counts: &[u64]| {
        let responses = Responses { latencies: Latencies::new(counts), ..Responses::new(100, 0) };
        scene.rates.record(&scene.harness.service(scene.id), version, responses, scene.harness.now);
        scene.respond(version, 0, 0)
    };
    let (old, slow) = (scene.old_version, [0, 0, 0, 0, 0, 0, 100]);
    respond(&mut scene, old, &[100]);
    scene.harness.update_image(scene.id, "app:2");
    scene.harness.run_for(Duration::from_secs(20));
    let new = scene.harness.service(scene.id).task_version;
    assert_eq!(respond(&mut scene, new, &slow), Some(RolloutState::Updating), "the tasks are warming up");
    scene.harness.run_for(Duration::from_secs(30));
    assert_eq!(respond(&mut scene, new, &slow), Some(RolloutState::RollingBack));
    assert_eq!(
        edge_canary(&scene.harness.service(scene.id)).map(|it| (it.task_version, it.weight)),
        Some((new, 0))
    );
    let cause = rollout(&scene.harness, scene.id).cause.unwrap();
    assert!(
        cause.contains("slow responses: 100.0% of 100 responses of the new tasks took over 100 ms"),
        "{cause}"
    );
}
