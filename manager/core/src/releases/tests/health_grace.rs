//! Tasks that have not been healthy yet.

use super::{ORDERED, Shop};
use crate::{
    state::{State, records::releases::Options},
    testing::{BROKEN_IMAGE, SLOW_IMAGE, StackBuilder, service, stack},
    updater::{ErrorRates, Responses},
};
use proto::{
    feature_level::PREVIOUS_LEVEL,
    model::{FailureAction, RolloutOrder, TaskState},
};
use std::time::Duration;

const ROLLS_BACK: Options = Options { rollback_on_failure: true, ..ORDERED };

fn has_grace(shop: &Shop, name: &str) -> bool {
    shop.0.live(shop.id(name))[0].health_grace
}

fn blog(db: &str, web: &str) -> StackBuilder {
    let db = service("db").volume("data").image(db).update(|it| it.failure_action = FailureAction::Rollback);
    stack("shop").service(db).service(service("web").image(web))
}

#[test]
fn only_the_services_of_a_deployed_stack_have_the_grace() {
    let mut shop = Shop::empty();
    shop.deploy(blog("db:1", "app:1"), ORDERED);
    shop.0.create(service("plain").volume("plain"));
    shop.0.create(service("labeled").of_stack("docker").volume("labeled"));
    shop.wait();
    shop.0.state = State::from_image(shop.0.state.to_image()).unwrap();
    assert_eq!(
        ["db", "web", "plain", "labeled"].map(|name| has_grace(&shop, name)),
        [true, true, false, false]
    );
}

#[test]
fn an_update_has_the_grace_if_it_writes_data_or_has_no_fallback() {
    for (case, web, options, expected) in [
        ("one replica", service("web"), ORDERED, true),
        ("start-first", service("web").order(RolloutOrder::StartFirst), ORDERED, false),
        ("two replicas", service("web").replicas(2), ORDERED, false),
        ("rollback", service("web"), ROLLS_BACK, false),
        ("writer", service("web").volume("data"), ROLLS_BACK, true),
    ] {
        let mut shop = Shop::empty();
        shop.deploy(stack("shop").service(web.clone().image("app:1")), ORDERED);
        shop.deploy(stack("shop").service(web.image("app:2")), options);
        assert_eq!(has_grace(&shop, "web"), expected, "{case}");
        shop.0.fail_one(shop.id("web"));
        shop.wait();
        assert!(shop.0.live(shop.id("web")).iter().any(|task| task.health_grace), "restart: {case}");
    }
}

#[test]
fn a_stack_from_before_the_upgrade_keeps_its_tasks_and_has_the_grace_after_a_crash() {
    let mut shop = Shop::empty();
    shop.0.edit_cluster(|cluster| cluster.feature_level = 13);
    shop.deploy(blog("db:1", "app:1"), ORDERED);
    shop.0.edit_cluster(|cluster| cluster.feature_level = PREVIOUS_LEVEL);
    assert_eq!(shop.deploy(blog("db:1", "app:1"), ORDERED), None);
    assert!(!has_grace(&shop, "db"));
    shop.0.fail_one(shop.id("db"));
    shop.wait();
    assert!(has_grace(&shop, "db"));
}

#[test]
fn a_slow_writer_fails_the_release_at_the_deadline_and_only_a_user_rolls_it_back() {
    let mut shop = Shop::empty();
    shop.deploy(blog("db:1", "app:1"), ORDERED);
    shop.deploy(blog(SLOW_IMAGE, "app:2"), ROLLS_BACK);
    assert!(shop.latest().is_running());
    let importing = shop.0.live(shop.id("db"))[0].id;
    shop.0.run_for(Duration::from_secs(700));
    shop.wait();
    assert!(shop.failure(2).reason.contains("the rollback skips db"), "{:?}", shop.failure(2));
    let task = shop.0.live(shop.id("db"))[0].clone();
    assert_eq!((task.id, task.status.state), (importing, TaskState::Starting));
    assert_eq!(shop.running("web"), ["app:1"]);
    shop.roll_back(None).unwrap();
    assert_eq!(shop.running("db"), ["db:1"]);
}

#[test]
fn an_automatic_rollback_keeps_a_new_writer_that_is_starting() {
    let mut shop = Shop::empty();
    shop.deploy(stack("shop").service(service("web").image("app:1")), ORDERED);
    shop.deploy(blog(SLOW_IMAGE, BROKEN_IMAGE), ROLLS_BACK);
    assert_eq!((shop.failure(2).rolled_back_by, shop.has("db")), (Some(3), true));
}

#[test]
fn a_writer_that_exits_is_rolled_back() {
    let mut shop = Shop::empty();
    shop.deploy(blog("db:1", "app:1"), ORDERED);
    shop.deploy(blog(BROKEN_IMAGE, "app:1"), ORDERED);
    assert_eq!(shop.running("db"), ["db:1"]);
}

#[test]
fn deploying_again_does_not_succeed_while_a_skipped_writer_is_starting() {
    let mut shop = Shop::empty();
    shop.deploy(stack("shop").service(service("web").image("app:1")), ORDERED);
    shop.deploy(blog(SLOW_IMAGE, "app:2"), ROLLS_BACK);
    shop.0.run_for(Duration::from_secs(700));
    shop.deploy(blog(SLOW_IMAGE, "app:2"), ORDERED);
    assert!(!shop.latest().has_succeeded());
}

#[test]
fn errors_roll_back_a_starting_replica_only_if_its_version_already_serves_from_the_same_data() {
    for (volume, variable, is_skipped) in [
        ("uploads", "A=b", false),
        ("data-{{.Task.Slot}}", "A=b", true),
        ("data", "PGDATA=/data/{{.Task.Slot}}", true),
    ] {
        let web = |image| {
            service("web").replicas(2).route("shop.test", 80).volume(volume).env(variable).image(image)
        };
        let mut shop = Shop::empty();
        shop.deploy(stack("shop").service(web("app:1")), ORDERED);
        shop.deploy(stack("shop").service(web(SLOW_IMAGE)), ROLLS_BACK);
        let starting = |shop: &Shop| {
            shop.0.live(shop.id("web")).into_iter().find(|it| it.status.state == TaskState::Starting).unwrap()
        };
        let first = starting(&shop);
        shop.0.report(&first, TaskState::Running);
        shop.wait();
        assert!(starting(&shop).health_grace);
        let (web, mut rates) = (shop.0.service(shop.id("web")), ErrorRates::default());
        rates.record(&web, web.task_version, Responses::new(20, 20), shop.0.now);
        for transaction in rates.judge(&shop.0.state, shop.0.now) {
            shop.0.apply(&transaction);
        }
        shop.wait();
        assert_eq!(shop.failure(2).reason.contains("the rollback skips web"), is_skipped, "{volume}");
        assert_eq!(shop.running("web") == ["app:1"; 2], !is_skipped, "{volume}");
    }
}
