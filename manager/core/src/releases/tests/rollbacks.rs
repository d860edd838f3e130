//! What an automatic rollback restores, and what it leaves.

use super::{ORDERED, Shop, app};
use crate::{
    state::records::releases::{Options, Origin},
    testing::{BROKEN_IMAGE, ServiceBuilder, service, stack},
};
use proto::model::{PayloadKind, Roll, RolloutOrder, ServiceMode, StackCondition::Started, TaskState};
use std::time::Duration;

const ROLLS_BACK: Options = Options { rollback_on_failure: true, ..ORDERED };

fn web(image: &str) -> ServiceBuilder {
    service("web").image(image)
}

#[test]
fn a_failed_first_deployment_and_an_explicit_pause_are_left_as_they_are() {
    let mut shop = Shop::empty();
    shop.deploy(stack("shop").service(web(BROKEN_IMAGE)), ROLLS_BACK);
    shop.0.run_for(Duration::from_secs(100));
    assert_eq!(shop.failure(1).reason, "its task failed 5 times");
    shop.deploy(stack("shop").service(web("app:1")), ROLLS_BACK);
    shop.deploy(
        stack("shop").service(web(BROKEN_IMAGE).update(|it| it.pause_is_explicit = true)),
        ROLLS_BACK,
    );
    assert!(shop.failure(3).reason.ends_with("not rolled back: web has its own failure_action"));
    assert_eq!(shop.latest().number, 3);
}

#[test]
fn a_database_that_serves_from_a_new_volume_or_image_stays() {
    let db = |image, volume| service("db").image(image).volume(volume);
    let app = |db, image| stack("shop").service(db).service(web(image)).after("db", Started);
    for new in [db("postgres:15", "new"), db("postgres:17", "old")] {
        let mut shop = Shop::empty();
        shop.deploy(app(db("postgres:15", "old"), "app:1"), ROLLS_BACK);
        shop.deploy(app(new.clone(), BROKEN_IMAGE), ROLLS_BACK);
        assert!(shop.failure(2).reason.contains("the rollback skips db"), "{:?}", shop.failure(2));
        assert_eq!(shop.running("web"), ["app:1"]);
        assert_eq!(shop.0.service(shop.id("db")).spec.task, new.clone().build().task);

        shop.deploy(
            app(
                new.clone().update(|it| it.monitor = Duration::from_secs(600)).label("a", "b").memory(1),
                "app:1",
            ),
            ROLLS_BACK,
        );
        shop.0.fail_one(shop.id("db"));
        shop.wait();
        assert!(shop.failure(4).reason.contains("the rollback skips db"), "{:?}", shop.failure(4));
    }
}

#[test]
fn a_secret_returns_only_from_a_failed_release() {
    let app = |image, content| stack("shop").service(web(image)).secret("key", content).using("key");
    let content = |shop: &Shop| {
        let secret = shop.0.state.payload_named(PayloadKind::Secret, &"key".parse().unwrap()).unwrap();
        secret.current(secret.newest()).unwrap().1.content.bytes().to_vec()
    };
    let mut shop = Shop::empty();
    shop.deploy(app("app:1", "leaked"), ROLLS_BACK);
    shop.deploy(app("app:2", "rotated"), ROLLS_BACK);
    shop.deploy(app(BROKEN_IMAGE, "mistyped"), ROLLS_BACK);
    assert_eq!((shop.running("web"), content(&shop)), (vec!["app:2".to_owned()], b"rotated".to_vec()));
    shop.roll_back(Some(1)).unwrap();
    assert_eq!((shop.running("web"), content(&shop)), (vec!["app:1".to_owned()], b"rotated".to_vec()));

    let id = shop.0.state.payloads().next().unwrap().id;
    shop.0.update_payload(id, "by hand", Roll::Restart);
    shop.wait();
    shop.deploy(app(BROKEN_IMAGE, "by hand"), ROLLS_BACK);
    assert_eq!((shop.running("web"), content(&shop)), (vec!["app:1".to_owned()], b"by hand".to_vec()));
}

#[test]
fn a_failed_step_leaves_a_hotfix_and_a_removed_service_stays_removed() {
    let mut shop = Shop::with(app("app:1"));
    shop.0.update_image(shop.id("web"), "hotfix");
    shop.deploy(app("app:2"), ROLLS_BACK);
    while shop.end_step(TaskState::Failed).is_some() {}
    assert_eq!((shop.failure(2).rolled_back_by, shop.running("web")), (Some(3), vec!["hotfix".to_owned()]));

    shop.0.release(stack("shop").service(web("app:3")), ROLLS_BACK, Origin::default()).unwrap();
    shop.0.remove(shop.id("web"));
    shop.wait();
    assert!(!shop.has("web") && !shop.latest().is_running());
}

#[test]
fn a_good_task_outlasts_its_own_update_and_takes_over_when_another_service_fails() {
    let site = |image| web(image).replicas(2).route("shop.test", 80).order(RolloutOrder::StartFirst);
    let app = |image, worker| stack("shop").service(site(image)).service(worker);
    let unplaceable = service("worker").constraint("node.labels.a==b");
    let slow = service("worker").image("app:2").update(|it| it.monitor = Duration::from_secs(60));
    for (worker, has_standby) in [(slow, true), (unplaceable, false)] {
        let mut shop = Shop::empty();
        shop.deploy(app("app:1", service("worker")), ROLLS_BACK);
        let (id, first) = (shop.id("web"), shop.0.service(shop.id("web")).task_version);
        let standby = shop.0.live(id).into_iter().max_by_key(|task| task.slot).unwrap();
        shop.0.release(app("app:2", worker), ROLLS_BACK, Origin::default()).unwrap();
        shop.wait();
        let good = |shop: &Shop| {
            shop.0.live(id).iter().filter(|it| it.task_version == first).map(|it| it.id).collect::<Vec<_>>()
        };
        assert_eq!(good(&shop), Vec::from_iter(has_standby.then_some(standby.id)));
        if has_standby {
            let worker = shop.0.live(shop.id("worker")).remove(0);
            shop.0.report(&worker, TaskState::Failed);
            shop.wait();
            assert!(shop.latest().has_succeeded(), "{:#?}", shop.latest().progress);
            assert!(good(&shop).contains(&standby.id));
            assert_eq!(shop.running("web"), ["app:1"; 2]);
        }
    }
}

#[test]
fn a_release_that_passes_leaves_no_old_task() {
    let app =
        |image| stack("shop").service(web(image).route("shop.test", 80).order(RolloutOrder::StartFirst));
    let mut shop = Shop::empty();
    shop.deploy(app("app:1"), ROLLS_BACK);
    shop.deploy(app("app:2"), ROLLS_BACK);
    assert_eq!(shop.running("web"), ["app:2"]);
}

#[test]
fn a_service_changes_its_mode_and_returns_to_the_old_one_if_that_fails() {
    let app = |web: ServiceBuilder| stack("shop").service(web.route("shop.test", 8000).ingress_port(8080));
    let mode = |shop: &Shop| shop.0.service(shop.id("web")).spec.mode;
    let mut shop = Shop::empty();
    shop.deploy(app(web("app:1").replicas(2)), ROLLS_BACK);
    shop.deploy(app(web("app:2").global()), ROLLS_BACK);
    assert_eq!((mode(&shop), shop.running("web")), (ServiceMode::Global, vec!["app:2".to_owned()]));
    assert!(shop.latest().has_succeeded());
    shop.deploy(app(web(BROKEN_IMAGE).replicas(2)), ROLLS_BACK);
    assert_eq!(shop.failure(3).rolled_back_by, Some(4));
    assert_eq!((mode(&shop), shop.running("web")), (ServiceMode::Global, vec!["app:2".to_owned()]));
}

#[test]
fn a_rollback_creates_a_service_again_that_was_left_running_and_then_pruned() {
    let only_web = || stack("shop").service(web("app:1"));
    for is_pruned in [true, false] {
        let mut shop = Shop::empty();
        shop.deploy(
            only_web().secret("key", "content").service(service("db").image("db:1")).using("key"),
            ORDERED,
        );
        shop.deploy(stack("shop").service(web("app:2")), ORDERED);
        if !is_pruned {
            shop.0.remove(shop.id("db"));
            shop.wait();
        }
        shop.deploy(only_web(), Options { prune: true, ..ORDERED });
        assert!(!shop.has("db"));
        shop.roll_back(Some(2)).unwrap();
        assert_eq!(shop.has("db").then(|| shop.running("db")), is_pruned.then(|| vec!["db:1".to_owned()]));
    }
}

#[test]
fn a_rollback_removes_a_service_that_was_a_job_and_does_not_run_the_job() {
    let app = |task| stack("shop").service(web("app:1")).service(task);
    let mut shop = Shop::with(app(super::job("app:1")));
    shop.deploy(app(service("migrate").image(BROKEN_IMAGE)), ROLLS_BACK);
    assert_eq!((shop.failure(2).rolled_back_by, shop.has("migrate")), (Some(3), false));
}
