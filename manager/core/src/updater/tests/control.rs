//! Pausing, resuming, cancelling, and going back to a revision.

use super::{harness, images, rollout, web};
use crate::{requests::service::Control, testing::ServiceBuilder, updater::GoBack};
use proto::model::{REVISIONS_MAX, RolloutState, ServiceMode};
use std::time::Duration;

fn slowly() -> ServiceBuilder {
    web().update(|config| config.delay = Duration::from_secs(60))
}

#[test]
fn a_paused_update_begins_no_slot_and_goes_on_when_resumed() {
    let (mut harness, id) = harness(slowly());
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    harness.control(id, Control::Pause).unwrap();
    harness.run_for(Duration::from_secs(3600));
    assert_eq!(images(&harness, id), "app:1 x3, app:2 x1");
    let paused = rollout(&harness, id);
    assert_eq!((paused.state, paused.message.as_str()), (RolloutState::Paused, "update paused by request"));
    harness.control(id, Control::Resume).unwrap();
    harness.settle();
    assert_eq!((images(&harness, id).as_str(), rollout(&harness, id).counts.done), ("app:2 x4", 4));
}

#[test]
fn an_update_that_changes_only_a_spelling_resumes_a_paused_rollout() {
    let (mut harness, id) = harness(slowly());
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    harness.control(id, Control::Pause).unwrap();
    harness.update(id, |spec| spec.client_data = "data".into());
    harness.settle();
    assert_eq!(images(&harness, id), "app:2 x4");
}

#[test]
fn a_cancelled_update_goes_back_and_leaves_nothing_to_go_back_to() {
    let (mut harness, id) = harness(slowly());
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(7));
    harness.control(id, Control::Cancel).unwrap();
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x4");
    let told = rollout(&harness, id).message;
    assert_eq!(told, "rollback completed; update canceled by request");
    assert!(harness.service(id).previous.is_none());
}

#[test]
fn what_makes_no_sense_is_refused_with_what_to_do() {
    let (mut harness, id) = harness(web());
    let refusal =
        |harness: &mut crate::testing::TestHarness, control| harness.control(id, control).unwrap_err();
    for control in [Control::Pause, Control::Resume, Control::Promote, Control::Cancel] {
        let says = refusal(&mut harness, control);
        assert!(says.contains("has no update or rollback in progress"), "{says}");
    }
    harness.update_image(id, "app:2");
    harness.pass();
    for (control, says) in [(Control::Resume, "not paused"), (Control::Promote, "has no canaries")] {
        assert!(refusal(&mut harness, control).contains(says));
    }
    harness.control(id, Control::Pause).unwrap();
    assert!(refusal(&mut harness, Control::Pause).contains("already paused"));
    harness.rollback(id);
    assert!(refusal(&mut harness, Control::Cancel).contains("already rolling back"));
}

#[test]
fn a_service_goes_back_to_any_revision_that_is_kept_and_keeps_its_size() {
    let (mut harness, id) = harness(web());
    for n in 2..=4 {
        harness.update_image(id, &format!("app:{n}"));
        harness.settle();
    }
    harness.scale(id, 2);
    harness.settle();
    let service = harness.service(id);
    let known: Vec<u64> = service.revisions.iter().map(|revision| revision.mark.number).collect();
    assert_eq!((known, service.revision.number), (vec![1, 2, 3], 4), "scaling makes no revision");
    assert!(service.revisions[1].rollout.as_ref().is_some_and(|it| it.state == RolloutState::Completed));

    harness.go_back(id, GoBack { to: Some(2), with_replicas: false }).unwrap();
    harness.settle();
    let service = harness.service(id);
    assert_eq!((images(&harness, id).as_str(), service.revision.restores), ("app:2 x2", Some(2)));
    harness.go_back(id, GoBack { to: Some(1), with_replicas: true }).unwrap();
    harness.settle();
    assert_eq!(images(&harness, id), "app:1 x4");
    harness.rollback(id);
    harness.settle();
    assert_eq!(images(&harness, id), "app:2 x4", "the spec before is the one that was rolled back from");

    let refused = harness.go_back(id, GoBack { to: Some(99), with_replicas: false }).unwrap_err();
    assert_eq!(refused, "service `web` has no revision 99: earlier revisions are 1, 2, 3, 4, 5, 6");
    let refused = harness.go_back(id, GoBack { to: Some(7), with_replicas: false }).unwrap_err();
    assert_eq!(refused, "service `web` is already at revision 7");
}

#[test]
fn only_the_last_revisions_are_kept() {
    let (mut harness, id) = harness(web());
    for n in 0..REVISIONS_MAX as u64 + 5 {
        harness.update(id, |spec| {
            spec.labels.insert("n".into(), n.to_string());
            spec.mode = ServiceMode::Replicated { replicas: 4 };
        });
    }
    let service = harness.service(id);
    let known: Vec<u64> = service.revisions.iter().map(|revision| revision.mark.number).collect();
    assert_eq!(known, (6..=15).collect::<Vec<u64>>());
    assert_eq!(service.revision.number, 16);
}

#[test]
fn a_new_content_of_a_secret_resumes_no_update_that_somebody_paused() {
    let mut harness = crate::testing::TestHarness::new();
    harness.add(crate::testing::node(1));
    let key = harness.add_secret("key", "one");
    let used = harness.payload(key);
    let id = harness.create(slowly().secret(&used));
    harness.settle();
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    harness.control(id, Control::Pause).unwrap();
    harness.update_payload(key, "two", proto::model::Roll::Restart);
    harness.run_for(Duration::from_secs(3600));
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).state),
        ("app:1 x3, app:2 x1", RolloutState::Paused)
    );
    harness.control(id, Control::Resume).unwrap();
    harness.settle();
    assert_eq!(images(&harness, id), "app:2 x4");
}

#[test]
fn a_slot_that_was_given_up_is_tried_again_when_the_update_is_resumed() {
    let (mut harness, id) =
        harness(web().restart(|policy| policy.condition = proto::model::RestartCondition::None));
    harness.update_image(id, "app:2");
    harness.pass();
    let new = harness.live(id).into_iter().find(|task| task.spec.task.container.image == "app:2").unwrap();
    harness.report(&new, proto::model::TaskState::Failed);
    harness.settle();
    assert_eq!(
        (images(&harness, id).as_str(), rollout(&harness, id).state),
        ("app:1 x3", RolloutState::Paused)
    );
    harness.control(id, Control::Resume).unwrap();
    harness.settle();
    assert_eq!(images(&harness, id), "app:2 x4");
}
