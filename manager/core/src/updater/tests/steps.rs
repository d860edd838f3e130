//! How a rollout goes from slot to slot.

use super::{harness, images, rollout, web};
use crate::{queries::contacts::Liveness, state::State, testing::service};
use proto::model::{Availability, DesiredState, RolloutOrder, RolloutState, TaskState};
use std::time::Duration;

#[test]
fn an_update_reaches_every_slot_and_is_completed_when_the_last_one_was_watched() {
    let (mut harness, id) = harness(web());
    harness.update_image(id, "app:2");
    assert_eq!(harness.settle(), Duration::from_secs(5));
    assert_eq!(images(&harness, id), "app:2 x4");
    let rollout = rollout(&harness, id);
    assert_eq!((rollout.state, rollout.message.as_str()), (RolloutState::Completed, "update completed"));
    assert_eq!(rollout.ended_at, Some(harness.now));
    assert!(rollout.slots.is_empty());
}

#[test]
fn so_many_slots_are_replaced_at_the_same_time_as_the_parallelism_says() {
    for (parallelism, expected) in [(1, "app:1 x3, app:2 x1"), (3, "app:1 x1, app:2 x3"), (0, "app:2 x4")] {
        let (mut harness, id) = harness(web().parallelism(parallelism));
        harness.update_image(id, "app:2");
        harness.pass();
        harness.pass();
        assert_eq!(images(&harness, id), expected);
    }
}

#[test]
fn the_delay_passes_between_a_task_that_runs_and_the_next_slot() {
    let (mut harness, id) = harness(web().update(|config| config.delay = Duration::from_secs(20)));
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_millis(19_999));
    assert_eq!(images(&harness, id), "app:1 x3, app:2 x1");
    harness.run_for(Duration::from_millis(1));
    assert_eq!(images(&harness, id), "app:1 x2, app:2 x2");
    // Three delays more, of which the last one is watched.
    assert_eq!(harness.settle(), Duration::from_secs(60));
}

#[test]
fn with_start_first_the_service_never_has_fewer_tasks_than_wanted() {
    let (mut harness, id) = harness(web().order(RolloutOrder::StartFirst).parallelism(2));
    harness.update_image(id, "app:2");
    for _ in 0..20 {
        harness.pass();
        let running = harness.live(id).iter().filter(|task| task.status.state == TaskState::Running).count();
        assert!((4..=6).contains(&running), "{running} tasks run");
        harness.agents_obey();
    }
    assert_eq!(images(&harness, id), "app:2 x4");
}

#[test]
fn a_slot_that_does_not_run_is_updated_first() {
    let (mut harness, id) = harness(web());
    let last = harness.live(id)[3].clone();
    harness.report(&last, TaskState::Failed);
    harness.update_image(id, "app:2");
    harness.pass();
    assert_eq!(harness.live(id)[3].task_version, harness.service(id).task_version);
    assert_eq!(images(&harness, id), "app:1 x3, app:2 x1");
}

#[test]
fn what_a_rollout_waits_for_is_told() {
    let (mut harness, id) = harness(web());
    harness.update(id, |spec| spec.task.reservations.memory_bytes = 16 << 30);
    harness.run_for(Duration::from_secs(60));
    let message = rollout(&harness, id).message;
    assert_eq!(
        message,
        "update in progress: 0 of 4 slots done; slot 1 is waiting: no suitable node (0 of 3 nodes: 3 out of memory (needs 16 GiB, largest free 8 GiB))"
    );
    assert_eq!(images(&harness, id), "app:1 x4");
}

#[test]
fn a_global_service_is_updated_node_by_node_and_paused_ones_follow() {
    let (mut harness, id) = harness(service("agent").global());
    let paused = harness.live(id)[1].node.unwrap();
    harness.edit_node(paused, |node| node.spec.availability = Availability::Pause);
    harness.update_image(id, "app:2");
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x1, app:2 x2");
    let (state, message) = (rollout(&harness, id).state, rollout(&harness, id).message);
    let expected = "update completed; 1 more will be updated when their nodes are available again";
    assert_eq!((state, message.as_str()), (RolloutState::Completed, expected));
    harness.edit_node(paused, |node| node.spec.availability = Availability::Active);
    harness.settle();
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).message.as_str()),
        ("app:2 x3", "update completed")
    );
}

#[test]
fn a_global_service_does_not_wait_for_a_node_that_goes_down_before_its_new_task_runs() {
    let (mut harness, id) = harness(service("agent").global());
    harness.update_image(id, "app:2");
    harness.pass();
    let begun = harness.live(id).into_iter().find(|task| task.spec.task.container.image == "app:2");
    let lost = begun.and_then(|task| task.node).unwrap();
    harness.offline.insert(lost);
    harness.settle();
    assert_eq!(rollout(&harness, id).state, RolloutState::Completed);
    harness.offline.remove(&lost);
    harness.settle();
    assert_eq!(images(&harness, id), "app:2 x3");
    assert!(harness.live(id).iter().all(|task| task.status.state == TaskState::Running));
}

#[test]
fn slots_that_go_away_are_no_part_of_the_rollout_any_more() {
    let (mut harness, id) = harness(web().update(|config| config.monitor = Duration::from_secs(60)));
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    harness.scale(id, 1);
    harness.settle();
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).state),
        ("app:2 x1", RolloutState::Completed)
    );
}

#[test]
fn a_new_leader_carries_on_in_the_middle() {
    let (mut harness, id) = harness(web().update(|config| config.delay = Duration::from_secs(20)));
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(30));
    let image = harness.state.to_image();
    harness.state = State::from_image(image).unwrap();
    harness.liveness = Liveness { leader_since: harness.now, ..Default::default() };
    assert_eq!(harness.settle(), Duration::from_secs(50));
    assert_eq!(images(&harness, id), "app:2 x4");
}

#[test]
fn an_old_task_is_stopped_before_the_new_one_is_started() {
    let (mut harness, id) = harness(web().replicas(1));
    harness.update_image(id, "app:2");
    harness.pass();
    let mut wishes: Vec<_> = harness.tasks(id).iter().map(|task| (task.task_version, task.desired)).collect();
    wishes.sort();
    assert_eq!(
        wishes.iter().map(|(_, wish)| *wish).collect::<Vec<_>>(),
        [DesiredState::Shutdown, DesiredState::Ready]
    );
}
