//! Requests about secrets and configs.

use super::*;
use crate::testing::{TestHarness, node, service};

const NEW: PayloadId = PayloadId::from_bits(99);

fn content(text: &str) -> Content {
    Content::checked(text.into())
}

#[test]
fn a_name_is_given_once_to_each_kind() {
    let mut harness = TestHarness::new();
    let known = harness.add_secret("key", "one");
    let spec = harness.payload(known).spec.clone();
    let made = |spec: PayloadSpec| create(&harness.state, NEW, spec, content("x"), harness.now);
    let refused = made(spec.clone()).unwrap_err().to_string();
    assert!(
        refused.starts_with("secret `key` already exists") && refused.contains("secret update key"),
        "{refused}"
    );
    assert!(made(PayloadSpec { kind: PayloadKind::Config, ..spec }).is_ok());
}

#[test]
fn one_that_services_use_or_may_go_back_to_is_not_removed_and_they_are_named() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let key = harness.add_secret("key", "one");
    let used = harness.payload(key);
    let [web, api] = ["web", "api"].map(|name| harness.create(service(name).secret(&used)));
    harness.settle();
    let refusal =
        |harness: &TestHarness| remove(&harness.state, &harness.payload(key)).unwrap_err().to_string();
    for part in ["service `web`", "service `api`", "update or remove them first"] {
        assert!(refusal(&harness).contains(part), "{}", refusal(&harness));
    }
    harness.remove(api);
    assert_eq!(refusal(&harness), "secret `key` is in use by service `web`: update or remove it first");
    harness.update(web, |spec| spec.task.container.secrets.clear());
    harness.settle();
    assert!(refusal(&harness).contains("rolled back to the secret"), "{}", refusal(&harness));
    let refused = harness.state.apply(&Transaction::of(vec![Change::DeletePayload(key)]));
    assert!(refused.is_err(), "not even by a change that was decided before");
    let before = harness.service(web).revision.number - 1;
    harness.update_image(web, "app:2");
    harness.settle();
    let removal = remove(&harness.state, &harness.payload(key)).unwrap();
    harness.apply(&removal);
    assert!(harness.state.payload(key).is_none());
    let back = updater::GoBack { to: Some(before), ..Default::default() };
    let refused =
        crate::requests::service::rollback(&harness.state, &harness.service(web), back, harness.now);
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("secret `key` was removed"), "{refused}");
    let again = harness.add_secret("key", "two");
    assert_ne!(again, key);
}

#[test]
fn a_service_is_not_written_with_a_secret_that_is_gone() {
    let mut harness = TestHarness::new();
    let key = harness.add_secret("key", "one");
    let gone = harness.payload(key);
    let removal = remove(&harness.state, &gone).unwrap();
    harness.apply(&removal);
    let new = updater::new_service(
        proto::model::ServiceId::from_bits(5),
        service("web").secret(&gone).build(),
        harness.now,
    );
    let refused = harness.state.apply(&Transaction::of(vec![Change::PutService(Box::new(new))]));
    assert_eq!(refused, Err(crate::state::Refusal::NotFound(ObjectId::Payload(key))));
}

#[test]
fn what_a_secret_has_already_changes_nothing() {
    let mut harness = TestHarness::new();
    let key = harness.add_secret("key", "one");
    let known = harness.payload(key);
    let edit = |text: &str| Edit {
        content: Some((content(text), Roll::Restart)),
        spec: Some(known.spec.clone()),
        version: known.version,
    };
    let changes = |edit: Edit| {
        update(&harness.state, &known, edit.changing(&known), harness.now).unwrap().0.changes.len()
    };
    assert_eq!(
        (changes(edit("one")), changes(edit("two"))),
        (0, 2),
        "the old content goes, and the new one comes"
    );
}

#[test]
fn labels_are_changed_and_nothing_else_that_people_said() {
    let mut harness = TestHarness::new();
    let key = harness.add_secret("key", "one");
    let known = harness.payload(key);
    let edit = |spec: PayloadSpec, version| Edit { content: None, spec: Some(spec), version };
    let labels = PayloadSpec { labels: [("a".to_owned(), "b".to_owned())].into(), ..known.spec.clone() };
    let (transaction, users) =
        update(&harness.state, &known, edit(labels.clone(), known.version), harness.now).unwrap();
    harness.apply(&transaction);
    assert_eq!((harness.payload(key).spec.clone(), users.len()), (labels.clone(), 0));
    assert_eq!(harness.payload(key).editions, known.editions);
    let stale = update(&harness.state, &harness.payload(key), edit(labels, known.version), harness.now);
    assert!(matches!(stale, Err(PayloadError::OutOfSequence { .. })));
    let renamed = PayloadSpec { name: "other".parse().unwrap(), ..known.spec.clone() };
    let refused = update(&harness.state, &harness.payload(key), edit(renamed, 0), harness.now);
    assert!(matches!(refused, Err(PayloadError::Fixed { .. })));
}
