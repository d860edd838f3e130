//! Services that go on to newer tags.

use super::*;
use crate::testing::{BROKEN_IMAGE, TestHarness, node, service};
use proto::model::ServiceId;
use std::time::Duration;

/// Longer than an update takes.
const ROUND: Duration = Duration::from_secs(120);

/// What comes of a registry's answer to the service's present question: its image, and why it does not follow.
fn answered(harness: &mut TestHarness, web: ServiceId, newest: &str) -> (String, String) {
    answered_beside(harness, web, newest, None)
}

/// The same where the tag that the service has stands for something new as well.
fn answered_beside(
    harness: &mut TestHarness,
    web: ServiceId,
    newest: &str,
    present: Option<&str>,
) -> (String, String) {
    let question = Question::of(&harness.service(web)).unwrap();
    let found = |reference: &str| FoundImage {
        reference: reference.into(),
        platforms: Vec::new(),
        volumes: Vec::new(),
    };
    let (since, said) = (harness.state.version(), Said::Found(found(newest)));
    let answer = RegistryResponse { question, services: vec![web], since, said, present: present.map(found) };
    decide(&harness.state, web, &answer, harness.now).iter().for_each(|change| harness.apply(change));
    harness.run_for(ROUND);
    let service = harness.service(web);
    let waits = service.image_watch.as_ref().and_then(|watch| watch.waits.clone());
    (service.spec.task.container.image.clone(), waits.unwrap_or_default())
}

#[test]
fn a_newer_tag_is_rolled_out_and_one_that_fails_is_left_for_the_next() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").image("app:1.2.0@a").replicas(2).follow(60).follow_tags("1.x"));
    harness.settle();
    assert_eq!(answered(&mut harness, web, "app:1.3.0@b"), ("app:1.3.0@b".into(), String::new()));
    let told = harness.service(web).rollout.as_ref().unwrap().message.clone();
    assert_eq!(told, "update completed; app:1.3.0 is newer than app:1.2.0");

    let broken = format!("app:1.4.0@{BROKEN_IMAGE}");
    assert_eq!(answered(&mut harness, web, &broken), ("app:1.3.0@b".into(), String::new()));
    let (image, waits) = answered(&mut harness, web, &broken);
    assert_eq!(image, "app:1.3.0@b");
    assert!(waits.contains("app:1.4.0 resolves to broken, which the service rolled back from"), "{waits}");
    assert_eq!(answered(&mut harness, web, "app:1.4.1@c"), ("app:1.4.1@c".into(), String::new()));
}

#[test]
fn a_new_image_of_the_present_tag_is_taken_while_the_newest_tag_is_one_that_failed() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").image("app:1.3.0@a").replicas(2).follow(60).follow_tags("1.x"));
    harness.settle();
    let broken = format!("app:1.4.0@{BROKEN_IMAGE}");
    // The newest tag goes first.
    assert_eq!(answered_beside(&mut harness, web, &broken, Some("app:1.3.0@b")).0, "app:1.3.0@a");
    let rebuilt = answered_beside(&mut harness, web, &broken, Some("app:1.3.0@b"));
    assert_eq!(rebuilt, ("app:1.3.0@b".into(), String::new()));
    let told = harness.service(web).rollout.as_ref().unwrap().message.clone();
    assert_eq!(told, "update completed; app:1.3.0 has a new image, b");

    for present in [None, Some("app:1.3.0@b")] {
        let (image, waits) = answered_beside(&mut harness, web, &broken, present);
        assert_eq!(image, "app:1.3.0@b");
        assert!(
            waits.contains("app:1.4.0 resolves to broken, which the service rolled back from"),
            "{waits}"
        );
    }
}

#[test]
fn services_with_different_ranges_are_asked_for_each() {
    let mut harness = TestHarness::new();
    let mut question = |name: &str, range: &str| {
        let id = harness.create(service(name).image("app:1.2.0@a").follow(60).follow_tags(range));
        Question::of(&harness.service(id)).unwrap()
    };
    let (one, same, other) = (question("one", "1.x"), question("same", "1.x"), question("other", "1.2.x"));
    assert!(one == same && one != other);
}
