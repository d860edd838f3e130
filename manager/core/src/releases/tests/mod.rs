//! Every pass of the harness is that of a new leader.

mod canaries;
mod health_grace;
mod pending;
mod rollbacks;
mod routes;
mod snapshots;

use super::*;
use crate::{
    requests::{service::Control, stack as requests},
    state::{
        State,
        records::releases::{Failure, Options, Origin, Outcome, Progress, Release},
    },
    testing::{BROKEN_IMAGE, ServiceBuilder, StackBuilder, TestHarness, node, service, stack},
};
use proptest::prelude::*;
use proto::model::{
    FailureAction, Id, PayloadKind, RestartCondition, ServiceId, Stack,
    StackCondition::{Completed, Healthy, Started},
    TaskState,
};
use std::{sync::Arc, time::Duration};

const ORDERED: Options =
    Options { is_ordered: true, prune: false, rollback_on_failure: false, cancel_running: false };

struct Shop(TestHarness);

fn job(image: &str) -> ServiceBuilder {
    service("migrate").job(1, 1).image(image)
}

fn app_of(step: ServiceBuilder, web: ServiceBuilder) -> StackBuilder {
    stack("shop").service(step).service(web).of_any_scale().after("migrate", Completed)
}

fn app(image: &str) -> StackBuilder {
    app_of(job(image), service("web").image(image))
}

impl Shop {
    fn empty() -> Self {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        Self(harness)
    }

    fn with(first: StackBuilder) -> Self {
        let mut shop = Self::empty();
        shop.release(first);
        shop
    }

    fn wait(&mut self) {
        self.0.run_for(Duration::from_secs(40));
    }

    fn deploy(&mut self, stack: StackBuilder, options: Options) -> Option<u64> {
        let number = self.0.release(stack, options, Origin::default()).unwrap();
        self.wait();
        number
    }

    /// Deploys a release whose step succeeds.
    fn release(&mut self, stack: StackBuilder) {
        self.deploy(stack, Options { prune: true, ..ORDERED });
        self.end_step(TaskState::Complete);
        assert!(self.latest().has_succeeded(), "{:?}", self.latest().progress);
    }

    /// Ends the running attempt, and returns its image.
    fn end_step(&mut self, end: TaskState) -> Option<String> {
        let task =
            self.0.live(self.id("migrate")).into_iter().find(|it| it.status.state == TaskState::Running)?;
        self.0.report(&task, end);
        self.wait();
        Some(task.spec.task.container.image.clone())
    }

    fn roll_back(&mut self, to: Option<u64>) -> Result<Option<u64>, RollbackError> {
        let (stack, mut result) = (self.stack(), None);
        self.0.decide(|state, now, ids| {
            result = Some(rollback(state, &stack, to, Origin::default(), ids, now));
            Default::default()
        });
        let started = result.unwrap()?;
        self.0.apply(&started.transaction);
        self.wait();
        Ok(started.release)
    }

    fn id(&self, name: &str) -> ServiceId {
        self.0.state.service_named(&name.parse().unwrap()).unwrap().id
    }

    fn has(&self, name: &str) -> bool {
        self.0.state.service_named(&name.parse().unwrap()).is_some()
    }

    fn running(&self, name: &str) -> Vec<String> {
        let tasks =
            self.0.tasks(self.id(name)).into_iter().filter(|it| it.status.state == TaskState::Running);
        tasks.map(|it| it.spec.task.container.image.clone()).collect()
    }

    fn stack(&self) -> Arc<Stack> {
        self.0.state.stacks().next().unwrap().clone()
    }

    fn releases(&self) -> &[Arc<Release>] {
        self.0.state.releases(self.stack().id)
    }

    fn latest(&self) -> &Release {
        self.releases().last().unwrap()
    }

    fn failure(&self, number: u64) -> &Failure {
        match &self.releases().iter().find(|it| it.number == number).unwrap().progress {
            Progress { end: Some((_, Outcome::Failed(failure))), .. } => failure,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_dependent_keeps_its_old_spec_until_the_step_completes() {
    let mut shop = Shop::with(app("app:1"));
    assert_eq!(shop.deploy(app("app:1"), ORDERED), None);
    assert_eq!(shop.deploy(app("app:2"), ORDERED), Some(2));
    assert_eq!(shop.deploy(app("app:2"), ORDERED), Some(2), "a repeated request joins the release");
    let waiting = waiting_for(&shop.0.state, shop.latest(), &"web".parse().unwrap());
    assert_eq!(waiting.unwrap(), "waiting for service migrate to complete");
    shop.0.fail_one(shop.id("web"));
    shop.0.scale(shop.id("web"), 2);
    shop.wait();
    assert_eq!(shop.running("web"), ["app:1"; 2]);
    shop.0.state = State::from_image(shop.0.state.to_image()).unwrap();
    shop.end_step(TaskState::Complete);
    assert_eq!(shop.running("web"), ["app:2"; 2]);
    assert!(shop.latest().has_succeeded());
}

#[test]
fn a_failed_step_withdraws_the_updates_and_runs_again_in_the_next_release() {
    use RestartCondition::{Any, None, OnFailure};
    for (is_job, condition, attempts) in
        [(true, Any, 3), (true, None, 1), (false, OnFailure, 3), (false, None, 1)]
    {
        let app = |image| {
            let step = if is_job { job(image) } else { service("migrate").image(image) };
            app_of(step.restart(|it| it.condition = condition), service("web").image(image))
        };
        let mut shop = Shop::with(app("app:1"));
        shop.deploy(app("app:2"), ORDERED);
        let made = (0..9).filter_map(|_| shop.end_step(TaskState::Failed)).count();
        assert_eq!(made, attempts, "{is_job} {condition:?}");
        assert_eq!((shop.failure(2).service.as_str(), shop.failure(2).task.is_some()), ("migrate", true));
        assert_eq!(shop.running("web"), ["app:1"]);
        shop.release(app("app:2"));
        assert_eq!(shop.running("web"), ["app:2"]);
        assert_eq!(shop.deploy(app("app:2"), ORDERED), Option::None);
    }
}

#[test]
fn a_newer_release_waits_for_the_running_attempt_unless_it_cancels_it() {
    let mut shop = Shop::with(app("app:1"));
    shop.deploy(app("app:2"), ORDERED);
    shop.deploy(app("app:3"), ORDERED);
    assert!(matches!(shop.releases()[1].progress.end, Some((_, Outcome::Superseded))));
    assert_eq!(shop.end_step(TaskState::Complete).unwrap(), "app:2");
    assert_eq!([shop.running("migrate"), shop.running("web")], [["app:3"], ["app:1"]]);
    shop.deploy(app("app:4"), Options { cancel_running: true, ..ORDERED });
    assert_eq!(shop.running("migrate"), ["app:4"]);
}

#[test]
fn a_step_that_a_rollback_leaves_running_keeps_its_limit_and_a_renamed_one_waits_for_it() {
    let mut shop = Shop::with(app("app:1"));
    shop.deploy(app("app:2"), ORDERED);
    shop.roll_back(None).unwrap();
    assert_eq!((0..9).filter_map(|_| shop.end_step(TaskState::Failed)).count(), 3);
    shop.deploy(app("app:3"), ORDERED);
    shop.deploy(
        stack("shop")
            .service(service("renamed").job(1, 1))
            .service(service("web"))
            .after("renamed", Completed),
        ORDERED,
    );
    assert!(!shop.has("renamed"));
    shop.end_step(TaskState::Complete);
    assert_eq!(shop.running("renamed").len(), 1);
}

#[test]
fn an_update_that_a_user_pauses_does_not_fail_the_release() {
    let app = |image| app_of(job("app:1"), service("web").image(image));
    let mut shop = Shop::with(app("app:1"));
    shop.0.release(app("app:2"), ORDERED, Origin::default()).unwrap();
    shop.0.control(shop.id("web"), Control::Pause).unwrap();
    shop.wait();
    assert!(shop.latest().is_running());
    shop.0.control(shop.id("web"), Control::Resume).unwrap();
    shop.wait();
    assert!(shop.latest().has_succeeded());
}

#[test]
fn order_holds_through_unchanged_services_and_for_new_ones() {
    let app = |image| {
        app_of(job(image), service("web")).service(service("proxy").image(image)).after("web", Started)
    };
    let mut shop = Shop::with(app("app:1"));
    shop.deploy(app("app:2").service(service("new").image("app:2")).after("proxy", Healthy), ORDERED);
    assert_eq!([shop.running("proxy"), shop.running("new")].concat(), ["app:1"]);
    shop.end_step(TaskState::Complete);
    assert_eq!([shop.running("proxy"), shop.running("new")].concat(), ["app:2"; 2]);
}

#[test]
fn a_new_service_waits_for_a_step_behind_an_unchanged_dependency() {
    let app = |image| app_of(job(image), service("web"));
    let mut shop = Shop::with(app("app:1"));
    shop.deploy(app("app:2").service(service("new").image("app:2")).after("web", Started), ORDERED);
    assert!(shop.running("new").is_empty());
    shop.end_step(TaskState::Complete);
    assert_eq!(shop.running("new"), ["app:2"]);
}

#[test]
fn a_dependency_that_rolls_back_releases_no_dependent() {
    let app = |db, web| {
        let db = service("db").image(db).update(|it| it.failure_action = FailureAction::Rollback);
        app_of(job("app:1"), service("web").image(web)).after("db", Healthy).service(db)
    };
    let mut shop = Shop::with(app("db:1", "app:1"));
    shop.deploy(app(BROKEN_IMAGE, "app:2"), ORDERED);
    assert_eq!(shop.failure(2).service.as_str(), "db");
    assert_eq!([shop.running("db"), shop.running("web")], [["db:1"], ["app:1"]]);
}

#[test]
fn a_route_moves_from_a_waiting_service_after_the_step() {
    let mut shop = Shop::empty();
    let routed = |name| service(name).route("shop.test", 80);
    shop.release(app_of(job("app:1"), routed("web")));
    shop.deploy(app("app:2").service(routed("proxy")), ORDERED);
    assert!(!shop.has("proxy") && shop.0.service(shop.id("web")).spec.is_routed());
    shop.end_step(TaskState::Complete);
    assert!(shop.latest().has_succeeded() && shop.0.service(shop.id("proxy")).spec.is_routed());
}

#[test]
fn a_rollback_restores_what_was_changed_or_pruned_and_runs_no_step() {
    let first = app("app:1")
        .secret("key", "one")
        .using("key")
        .service(service("old"))
        .secret("old", "x")
        .using("old");
    let second = app("app:2").secret("key", "two").using("key").service(service("new"));
    let mut shop = Shop::with(first);
    assert!(matches!(shop.roll_back(None), Err(RollbackError::NoPrevious(_))));
    shop.deploy(second, Options { prune: true, ..ORDERED });
    assert!(shop.has("old"), "the old code may need it");
    shop.end_step(TaskState::Complete);
    assert_eq!((shop.has("old"), shop.0.state.payloads().count()), (false, 1));
    let step = shop.0.service(shop.id("migrate"));
    assert_eq!(shop.roll_back(None).unwrap(), Some(3));
    assert!(shop.latest().has_succeeded() && shop.has("old") && !shop.has("new"));
    assert_eq!((shop.running("web"), shop.0.service(step.id)), (vec!["app:1".to_owned()], step));
    for (name, content) in [("key", "two"), ("old", "x")] {
        let secret = shop.0.state.payload_named(PayloadKind::Secret, &name.parse().unwrap()).unwrap();
        assert_eq!(secret.current(secret.newest()).unwrap().1.content.bytes(), content.as_bytes());
    }
    assert_eq!(shop.roll_back(Some(1)).unwrap(), None);
    let stack = shop.stack();
    shop.0.apply(&requests::remove(&shop.0.state, &stack, shop.0.now).unwrap().transaction);
    shop.wait();
    assert!(shop.0.state.history(stack.id).is_none());
}

#[test]
fn one_failed_service_rolls_the_stack_back() {
    let app = |web, worker| {
        app_of(job("app:1"), service("web").image(web)).service(service("worker").image(worker))
    };
    let mut shop = Shop::with(app("app:1", "app:1"));
    shop.deploy(app(BROKEN_IMAGE, "app:2"), Options { rollback_on_failure: true, ..ORDERED });
    assert_eq!((shop.failure(2).rolled_back_by, shop.latest().restores), (Some(3), Some(1)));
    assert_eq!([shop.running("web"), shop.running("worker")], [["app:1"]; 2]);
    assert!(matches!(shop.roll_back(Some(2)), Err(RollbackError::Unsuccessful(..))));
}

#[test]
fn a_new_service_that_crashes_or_finds_no_node_fails_the_release() {
    let cases = [
        (service("web").image(BROKEN_IMAGE), "failed 5 times"),
        (service("web").constraint("node.labels.a==b"), "not ready within"),
    ];
    for (web, reason) in cases {
        let mut shop = Shop::empty();
        shop.deploy(stack("shop").service(web), ORDERED);
        shop.0.run_for(Duration::from_secs(700));
        shop.wait();
        assert!(shop.failure(1).reason.contains(reason), "{:?}", shop.failure(1));
    }
}

#[test]
fn the_last_successful_release_outlives_any_number_of_others() {
    let mut shop = Shop::with(app("app:1").secret("key", "one"));
    for number in 2..=14 {
        shop.deploy(app(&format!("app:{number}")).secret("key", &number.to_string()), ORDERED);
    }
    assert!(shop.releases().iter().map(|it| it.number).eq([1].into_iter().chain(5..=14)));
    assert!(matches!(shop.roll_back(Some(2)), Err(RollbackError::NotFound(..))));
    assert_eq!(shop.roll_back(None).unwrap(), Some(15));
}

#[test]
fn a_stack_from_before_the_upgrade_can_be_restored_and_older_clients_wait_for_nothing() {
    let mut shop = Shop::empty();
    shop.0.deploy(app("app:1"), false).unwrap();
    shop.wait();
    shop.end_step(TaskState::Complete);
    assert_eq!(shop.deploy(app("app:1"), ORDERED), None);
    assert_eq!(shop.deploy(app("app:2"), Options::default()), Some(2));
    assert_eq!(shop.running("web"), ["app:2"]);
    shop.roll_back(None).unwrap();
    assert_eq!(shop.running("web"), ["app:1"]);
}

#[test]
fn the_waiting_updates_of_a_removed_user_are_not_applied() {
    let mut shop = Shop::with(app("app:1"));
    let origin = Origin { user: Some((Id::from_bits(7), "eve".parse().unwrap())), ..Origin::default() };
    shop.0.release(app("app:2"), ORDERED, origin).unwrap();
    shop.wait();
    shop.end_step(TaskState::Complete);
    assert!(shop.failure(2).reason.contains("user eve"));
    assert_eq!(shop.running("web"), ["app:1"]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn no_code_runs_before_its_migration_and_every_release_ends(
        is_job: bool,
        events in prop::collection::vec((0..7u8, 1..5u8, any::<bool>(), any::<bool>()), 1..25),
    ) {
        let app = |image: &str| {
            let plain = service("migrate").image(image).restart(|it| it.condition = RestartCondition::None);
            app_of(if is_job { job(image) } else { plain }, service("web").image(image))
        };
        let (mut shop, mut migrated) = (Shop::with(app("app:1")), vec!["app:1".to_owned()]);
        for (event, version, rollback_on_failure, cancel_running) in events {
            let (wanted, options) = (app(&format!("app:{version}")), Options { rollback_on_failure, cancel_running, ..ORDERED });
            match event {
                0 | 1 => _ = shop.deploy(wanted, options),
                2 => _ = shop.0.release(wanted, options, Origin::default()).unwrap(),
                3 => migrated.extend(shop.end_step(TaskState::Complete)),
                4 | 5 => _ = shop.end_step(TaskState::Failed),
                _ => _ = shop.roll_back(None),
            }
            for task in shop.0.tasks(shop.id("web")) {
                prop_assert!(migrated.contains(&task.spec.task.container.image));
            }
        }
        shop.wait();
        while shop.end_step(TaskState::Complete).is_some() {}
        prop_assert!(!shop.latest().is_running(), "{:?}", shop.latest().progress);
    }
}

#[test]
fn deploying_again_restarts_failed_replicas_and_leaves_running_and_completed_ones() {
    let web = service("web").replicas(3).restart(|it| it.condition = RestartCondition::None);
    let file = stack("shop").service(web);
    let mut shop = Shop::empty();
    shop.deploy(file.clone(), ORDERED);
    let before = shop.0.live(shop.id("web"));
    shop.0.report(&before[0], TaskState::Complete);
    shop.0.report(&before[1], TaskState::Failed);
    shop.wait();
    assert_eq!(shop.deploy(file.clone(), ORDERED), Some(2));
    assert!(shop.latest().has_succeeded(), "{:?}", shop.latest().progress);
    let after = shop.0.live(shop.id("web"));
    assert_eq!((after.len(), after[0].slot, after[1].id), (2, before[1].slot, before[2].id));
    assert_eq!(shop.deploy(file, ORDERED), None);
}
