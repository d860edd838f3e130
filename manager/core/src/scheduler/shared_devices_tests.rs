use crate::testing::{ServiceBuilder, TestHarness, node, service};
use proto::model::{ServiceId, TaskState};

const GPU: &str = "example.com/gpu";

fn with_two_devices() -> TestHarness {
    let mut harness = TestHarness::new();
    harness.add(node(1).generic(&["example.com/gpu=a", "example.com/gpu=b"]));
    harness
}

fn start(harness: &mut TestHarness, service: ServiceBuilder) -> ServiceId {
    let id = harness.create(service);
    harness.settle();
    id
}

#[test]
fn shared_requests_get_the_least_used_device_and_exclusive_ones_wait() {
    let mut harness = with_two_devices();
    let two = start(&mut harness, service("two").replicas(2).generic(GPU, 1).shares(GPU));
    let tasks = harness.live(two);
    assert_ne!(tasks[0].generic, tasks[1].generic);
    let all = start(&mut harness, service("all").device("example.com/gpu=all").shares(GPU));
    let exclusive = start(&mut harness, service("exclusive").generic(GPU, 1));
    assert_eq!(
        (harness.states(all), harness.states(exclusive)),
        (vec![TaskState::Running], vec![TaskState::Pending])
    );
    harness.remove(all);
    harness.scale(two, 1);
    harness.settle();
    assert_eq!(harness.states(exclusive), [TaskState::Running]);
}

#[test]
fn a_device_that_is_held_exclusively_is_not_shared() {
    let mut harness = with_two_devices();
    let exclusive = start(&mut harness, service("exclusive").generic(GPU, 1));
    let three = start(&mut harness, service("three").replicas(3).generic(GPU, 1).shares(GPU));
    let held = harness.live(exclusive).remove(0);
    assert_eq!(harness.states(three), [TaskState::Running; 3]);
    assert!(harness.live(three).iter().all(|task| task.generic != held.generic));
    let all = start(&mut harness, service("all").device("example.com/gpu=all").shares(GPU));
    assert_eq!(harness.states(all), [TaskState::Pending]);
}
