//! The order of a release in which a service has canaries.

use super::{ORDERED, Shop};
use crate::{
    releases::{awaits_promotion, waiting_for},
    requests::service::Control,
    testing::{service, stack},
};
use proto::model::{RolloutConfig, RolloutOrder, StackCondition::Started};
use std::time::Duration;

#[test]
fn workers_and_scheduled_jobs_get_the_new_code_after_the_promotion() {
    let by_hand = |config: &mut RolloutConfig| config.canary = 1;
    let in_steps = |config: &mut RolloutConfig| config.canary_steps = vec![5];
    for (canaries, is_manual) in [(by_hand as fn(&mut RolloutConfig), true), (in_steps, false)] {
        let app = |image| {
            let web = service("web").replicas(2).route("shop.test", 80).order(RolloutOrder::StartFirst);
            stack("shop")
                .service(service("api").image(image))
                .service(service("worker").image(image))
                .service(service("report").image(image).job(1, 1).at("0 0 1 1 *"))
                .service(web.image(image).update(canaries))
                .after("api", Started)
        };
        let mut shop = Shop::empty();
        let images = |shop: &Shop| {
            ["api", "web", "worker", "report"]
                .map(|name| shop.0.service(shop.id(name)).spec.task.container.image.clone())
        };
        shop.deploy(app("app:1"), ORDERED);
        shop.deploy(app("app:2"), ORDERED);
        assert_eq!(images(&shop), ["app:2", "app:2", "app:1", "app:1"]);
        let reason = waiting_for(&shop.0.state, shop.latest(), &"worker".parse().unwrap());
        assert_eq!(reason.unwrap(), "waiting for the promotion of service web");
        assert_eq!(awaits_promotion(&shop.0.state, shop.latest()), is_manual);
        if is_manual {
            shop.0.control(shop.id("web"), Control::Promote).unwrap();
        }
        shop.0.run_for(Duration::from_secs(120));
        assert_eq!(images(&shop), ["app:2"; 4]);
        assert!(shop.latest().has_succeeded());
    }
}
