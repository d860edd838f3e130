//! What updates and rollbacks that people ask for do to rollouts.

use super::{harness, images, rollout, web};
use crate::testing::BROKEN_IMAGE;
use proto::model::{RolloutState, ServiceMode};
use std::time::Duration;

#[test]
fn an_update_of_replicas_or_labels_alone_is_no_rollout() {
    let (mut harness, id) = harness(web());
    harness.update(id, |spec| {
        spec.mode = ServiceMode::Replicated { replicas: 5 };
        spec.labels.insert("tier".into(), "front".into());
    });
    harness.settle();
    assert_eq!((images(&harness, id).as_str(), harness.service(id).rollout.clone()), ("app:1 x5", None));
}

#[test]
fn naming_the_usual_drivers_replaces_no_task() {
    let (mut harness, id) = harness(web().volume("data"));
    harness.update(id, |spec| {
        spec.task.log.is_named = true;
        spec.task.container.volumes_mut().for_each(|volume| volume.is_local = true);
    });
    assert!(harness.service(id).spec.task.log.is_named);
    assert_eq!(harness.service(id).rollout, None);
    harness.update(id, |spec| spec.task.log.max_files = 9);
    assert!(harness.service(id).rollout.is_some());
}

#[test]
fn a_rollback_keeps_the_replica_count_and_done_twice_leads_back() {
    let (mut harness, id) = harness(web());
    harness.update_image(id, "app:2");
    harness.settle();
    harness.scale(id, 5);
    harness.settle();
    harness.rollback(id);
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x5");
    harness.rollback(id);
    harness.settle();
    assert_eq!(images(&harness, id), "app:2 x5");
}

#[test]
fn an_update_supersedes_one_in_progress_and_keeps_the_way_back_to_what_worked() {
    let (mut harness, id) = harness(web());
    harness.update_image(id, BROKEN_IMAGE);
    harness.run_for(Duration::from_secs(10));
    harness.update_image(id, "app:3");
    harness.settle();
    assert_eq!(images(&harness, id), "app:3 x4");
    harness.rollback(id);
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x4");
}

#[test]
fn scaling_leaves_a_paused_update_paused_and_an_empty_update_resumes_it() {
    let (mut harness, id) = harness(web());
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_millis(1));
    harness.agents_obey();
    harness.fail_one(id);
    harness.run_for(Duration::from_secs(60));
    let paused = rollout(&harness, id);
    assert_eq!(paused.state, RolloutState::Paused);
    harness.scale(id, 5);
    harness.settle();
    assert_eq!(rollout(&harness, id), paused);
    harness.update(id, |_| {});
    harness.settle();
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).state),
        ("app:2 x5", RolloutState::Completed)
    );
}

#[test]
fn going_back_by_hand_spares_the_tasks_that_were_not_updated_yet() {
    let (mut harness, id) = harness(web());
    let before: Vec<_> = harness.live(id).iter().map(|task| task.id).collect();
    harness.update_image(id, BROKEN_IMAGE);
    harness.run_for(Duration::from_secs(10));
    harness.update_image(id, "app:1");
    harness.settle();
    assert_eq!(harness.live(id).iter().filter(|task| before.contains(&task.id)).count(), 3);
    assert_eq!(images(&harness, id), "app:1 x4");
}

#[test]
fn a_task_version_is_never_given_twice() {
    let (mut harness, id) = harness(web());
    let mut seen = vec![harness.service(id).task_version];
    for n in 2..6 {
        harness.update_image(id, &format!("app:{n}"));
        seen.push(harness.service(id).task_version);
        // Neither a rollback nor a change of labels may make a number free again.
        harness.rollback(id);
        harness.update(id, |spec| drop(spec.labels.insert("n".into(), n.to_string())));
    }
    let count = seen.len();
    seen.sort_unstable();
    seen.dedup();
    assert_eq!(seen.len(), count);
}
