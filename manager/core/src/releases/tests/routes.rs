//! Releases that are judged by the routes of other services.

use super::{ORDERED, Shop};
use crate::{
    releases::RouteRates,
    state::records::releases::{Options, Origin},
    testing::{StackBuilder, service, stack},
    updater::{ErrorRates, Responses},
};
use std::time::Duration;

/// A stack with a healthy baseline, and the leader's counts.
struct Site {
    shop: Shop,
    updates: ErrorRates,
    releases: RouteRates,
}

fn blog(image: &str) -> StackBuilder {
    stack("shop").service(service("nginx").route("shop.test", 80)).service(service("php").image(image))
}

impl Site {
    fn new() -> Self {
        let mut site =
            Self { shop: Shop::empty(), updates: ErrorRates::default(), releases: RouteRates::default() };
        site.shop.deploy(blog("app:1"), ORDERED);
        site.serve(10, 0);
        site
    }

    fn start(&mut self, stack: StackBuilder, options: Options) {
        self.shop.0.release(stack, options, Origin::default()).unwrap();
    }

    /// Reports ten responses per second, of which `errors` are 5xx.
    fn serve(&mut self, seconds: u32, errors: u64) {
        let (nginx, responses) = (self.shop.0.service(self.shop.id("nginx")), Responses::new(10, errors));
        let harness = &mut self.shop.0;
        for _ in 0..seconds {
            self.updates.record(&nginx, nginx.task_version, responses, harness.now);
            self.releases.record(&harness.state, &nginx, responses, harness.now);
            for transaction in self.releases.judge(&harness.state, &self.updates, harness.now) {
                harness.apply(&transaction);
            }
            harness.run_for(Duration::from_secs(1));
        }
    }
}

#[test]
fn errors_on_the_route_of_another_service_roll_a_release_back() {
    let mut site = Site::new();
    site.start(blog("app:2"), Options { rollback_on_failure: true, ..ORDERED });
    site.serve(30, 10);
    let failure = site.shop.failure(2);
    assert_eq!((failure.service.as_str(), failure.rolled_back_by), ("php", Some(3)));
    assert!(site.shop.latest().has_succeeded(), "a rollback is not checked");
    assert_eq!(site.shop.running("php"), ["app:1"]);
}

#[test]
fn errors_during_the_updates_do_not_count() {
    let mut site = Site::new();
    site.start(blog("app:2"), ORDERED);
    site.serve(7, 10);
    site.serve(8, 0);
    assert!(site.shop.latest().has_succeeded(), "{:?}", site.shop.latest().progress);
}

#[test]
fn deploying_a_broken_release_again_fails_until_the_errors_end() {
    let mut site = Site::new();
    for number in [2, 3] {
        site.start(blog("app:2"), ORDERED);
        site.serve(90, 10);
        assert!(site.shop.failure(number).reason.contains("routes of nginx"));
    }
    site.start(blog("app:2"), ORDERED);
    site.serve(10, 0);
    assert!(site.shop.latest().has_succeeded());
}

#[test]
fn errors_from_before_the_release_do_not_fail_it() {
    let mut site = Site::new();
    site.serve(90, 5);
    site.start(blog("app:2"), ORDERED);
    site.serve(30, 5);
    assert!(site.shop.latest().has_succeeded());
}

#[test]
fn a_release_succeeds_if_the_reports_end() {
    let mut site = Site::new();
    site.start(blog("app:2"), ORDERED);
    site.serve(7, 0);
    assert!(site.shop.latest().is_running());
    site.shop.wait();
    assert!(site.shop.latest().has_succeeded());
}

#[test]
fn a_writer_without_a_health_check_is_rolled_back_only_if_the_route_serves_its_files() {
    for (volume, rolls_back) in [("rows", false), ("html", true)] {
        let nginx = service("nginx").route("shop.test", 80).volume("html");
        let app = |image: &str| {
            stack("shop").service(nginx.clone()).service(service("php").volume(volume).image(image))
        };
        let mut site = Site::new();
        site.shop.deploy(app("app:1"), ORDERED);
        site.serve(10, 0);
        site.start(app("app:2"), Options { rollback_on_failure: true, ..ORDERED });
        site.serve(30, 10);
        assert_eq!(site.shop.failure(3).rolled_back_by.is_some(), rolls_back, "{volume}");
    }
}
