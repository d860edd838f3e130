//! Gradual and blue-green updates.

use super::{images, rollout};
use crate::{
    networks,
    requests::service::Control,
    state::Change,
    testing::{ServiceBuilder, TestHarness, network_spec, node, service},
    updater::edge_canary,
};
use proto::model::{
    FailureAction, HealthStatus, NetworkId, RolloutOrder, RolloutState, ServiceId, TaskState, TaskStatus,
};
use std::time::Duration;

/// A routed service with two replicas, whose update to `app:2` has started its new tasks.
struct Scene {
    harness: TestHarness,
    id: ServiceId,
    back: NetworkId,
}

impl Scene {
    fn new(steps: &[u8], change: impl FnOnce(ServiceBuilder) -> ServiceBuilder) -> Self {
        let mut harness = TestHarness::new();
        harness.add(node(1).manager().resources(4, 3 << 30));
        let back = harness.add_network(network_spec("back"));
        let web =
            service("web").replicas(2).route("shop.test", 80).network(back).order(RolloutOrder::StartFirst);
        let id = harness.create(change(web.update(|config| {
            (config.canary_steps, config.failure_action) = (steps.to_vec(), FailureAction::Rollback);
        })));
        harness.settle();
        harness.update_image(id, "app:2");
        let mut scene = Self { harness, id, back };
        scene.after(20);
        scene
    }

    /// Returns the weight of the new tasks some seconds later.
    fn after(&mut self, seconds: u64) -> Option<u8> {
        self.harness.run_for(Duration::from_secs(seconds));
        edge_canary(&self.harness.service(self.id)).map(|canary| canary.weight)
    }

    /// Returns the images that get new connections in a network.
    fn serving(&self, network: NetworkId) -> Vec<String> {
        let (state, tables) = (&self.harness.state, self.harness.tables());
        let node = state.nodes().next().unwrap().id;
        let (_, table) = tables.of_node(node).find(|(id, _)| *id == network).unwrap();
        let web = table.in_full(node).put_services.into_iter().find(|it| it.id == self.id).unwrap();
        let serving = web.endpoints.iter().filter(|(_, endpoint)| endpoint.serves());
        let mut images: Vec<_> =
            serving.map(|(id, _)| state.task(*id).unwrap().spec.task.container.image.clone()).collect();
        images.sort();
        images.dedup();
        images
    }

    fn images(&self) -> String {
        images(&self.harness, self.id)
    }
}

#[test]
fn the_weight_rises_each_interval_and_the_old_tasks_stop_after_the_last_step() {
    let mut scene = Scene::new(&[5, 25, 50], |web| web);
    for weight in [5, 25, 50, 100] {
        assert_eq!((scene.after(0), scene.images().as_str()), (Some(weight), "app:1 x2, app:2 x2"));
        scene.after(60);
    }
    assert_eq!((scene.after(0), scene.images().as_str()), (None, "app:2 x2"));
    assert_eq!(rollout(&scene.harness, scene.id).state, RolloutState::Completed);
}

#[test]
fn blue_green_switches_routes_and_names_at_once() {
    let mut scene = Scene::new(&[0], |web| web);
    let ingress = networks::ingress(&scene.harness.state).unwrap().id;
    assert_eq!((scene.after(0), scene.serving(scene.back)), (Some(0), vec!["app:1".into()]));
    assert_eq!(scene.serving(ingress), ["app:1", "app:2"], "X-Shoal-Canary reaches the new tasks");
    assert_eq!((scene.after(60), scene.serving(scene.back)), (Some(100), vec!["app:2".into()]));
    assert_eq!(
        (scene.serving(ingress), scene.images().as_str()),
        (vec!["app:2".into()], "app:1 x2, app:2 x2")
    );
}

#[test]
fn a_crash_in_a_later_step_returns_to_the_tasks_that_still_run() {
    let mut scene = Scene::new(&[5, 25], |web| web);
    scene.after(60);
    let (old, new): (Vec<_>, Vec<_>) =
        scene.harness.live(scene.id).into_iter().partition(|task| task.spec.task.container.image == "app:1");
    scene.harness.report(&new[0], TaskState::Failed);
    scene.harness.settle();
    assert_eq!(scene.harness.live(scene.id), old);
    let message = rollout(&scene.harness, scene.id).message;
    assert!(message.contains(&format!("early termination of task {}", new[0].id)), "{message}");
}

#[test]
fn a_pause_keeps_the_step_and_a_promotion_skips_to_the_last() {
    let mut scene = Scene::new(&[5, 25], |web| web);
    scene.harness.control(scene.id, Control::Pause).unwrap();
    assert_eq!((scene.after(600), scene.images().as_str()), (Some(5), "app:1 x2, app:2 x2"));
    scene.harness.control(scene.id, Control::Resume).unwrap();
    assert_eq!(scene.after(59), Some(5));
    scene.harness.control(scene.id, Control::Promote).unwrap();
    assert_eq!([scene.after(59), scene.after(2)], [Some(100), None]);
}

#[test]
fn a_failure_that_pauses_takes_the_traffic_from_the_new_tasks() {
    let mut scene =
        Scene::new(&[50], |web| web.update(|config| config.failure_action = FailureAction::Pause));
    let new = scene.harness.live(scene.id).into_iter().max_by_key(|task| task.task_version).unwrap();
    scene.harness.report(&new, TaskState::Failed);
    assert_eq!((scene.after(1), rollout(&scene.harness, scene.id).state), (Some(0), RolloutState::Paused));
}

#[test]
fn steps_wait_for_capacity_instead_of_stopping_an_old_task() {
    let mut scene =
        Scene::new(&[5], |web| web.memory(1 << 30).update(|config| config.order_is_default = true));
    assert_eq!((scene.after(60), scene.images().as_str()), (Some(0), "app:1 x2, app:2 x2"));
    scene.harness.settle();
    assert_eq!(scene.images(), "app:1 x2");
}

#[test]
fn a_second_update_during_a_step_keeps_the_version_that_has_passed() {
    let mut scene = Scene::new(&[5], |web| web);
    scene.harness.update_image(scene.id, "app:3");
    scene.harness.pass();
    assert!(!scene.images().contains("app:2"), "{}", scene.images());
    assert_eq!((scene.after(20), scene.images().as_str()), (Some(5), "app:1 x2, app:3 x2"));
}

#[test]
fn an_old_task_that_is_not_ready_for_a_moment_ends_no_step() {
    let mut scene = Scene::new(&[5], |web| web.replicas(1));
    let old = scene.harness.live(scene.id).into_iter().min_by_key(|task| task.task_version).unwrap();
    let health = HealthStatus { serial: 9, ready: false, message: String::new(), has_failed: false };
    let status = TaskStatus { health: Some(health.into()), ..old.status.clone() };
    scene.harness.change(Change::ReportStatus { task: old.id, status });
    assert_eq!((scene.after(1), scene.images().as_str()), (Some(5), "app:1 x1, app:2 x1"));
}
