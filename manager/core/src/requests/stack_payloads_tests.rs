use super::*;
use crate::{
    requests::stack::{apply, remove},
    testing::{StackBuilder, TestHarness, node, service, stack},
};
use proto::model::{PayloadKind, ServiceId, TaskId};

fn id(harness: &TestHarness, name: &str) -> ServiceId {
    harness.state.service_named(&name.parse().unwrap()).expect("the service is there").id
}

fn key(harness: &TestHarness) -> Option<Arc<Payload>> {
    harness.state.payload_named(PayloadKind::Secret, &"shop_key".parse().unwrap()).cloned()
}

fn tasks(harness: &TestHarness, service: &str) -> Vec<TaskId> {
    harness.live(id(harness, service)).iter().map(|task| task.id).collect()
}

/// What the next tasks of a service find.
fn found(harness: &TestHarness, service: &str) -> String {
    let spec = harness.service(id(harness, service)).spec.clone();
    let used = &spec.task.container.secrets[0];
    let payload = harness.payload(used.payload);
    String::from_utf8_lossy(payload.current(used.edition).unwrap().1.content.bytes()).into_owned()
}

fn changed(changes: &[(String, Action)]) -> String {
    let changed = changes.iter().filter(|(_, action)| *action != Action::None);
    changed.map(|(name, action)| format!("{name} {action:?}")).collect::<Vec<_>>().join(", ")
}

/// A page that uses a key, and a database that does not.
fn shop(content: &str) -> StackBuilder {
    stack("shop")
        .secret("shop_key", content)
        .service(service("shop_web").replicas(2))
        .using("shop_key")
        .service(service("shop_db"))
}

fn deployed() -> TestHarness {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let made = harness.deploy(shop("one"), false).unwrap();
    assert_eq!(changed(&made), "shop_key Create, shop_web Create, shop_db Create");
    harness.settle();
    harness
}

#[test]
fn a_new_content_replaces_the_tasks_that_find_it_and_no_others() {
    let mut harness = deployed();
    let before = (tasks(&harness, "shop_web"), tasks(&harness, "shop_db"));
    let version = harness.state.version();
    let changes = harness.deploy(shop("two"), false).unwrap();
    assert_eq!(changed(&changes), "shop_key Update, shop_web Update");
    assert_eq!(harness.state.version(), version + 1, "all of it is one change");
    harness.settle();
    assert_eq!(found(&harness, "shop_web"), "two");
    assert!(tasks(&harness, "shop_web").iter().all(|task| !before.0.contains(task)));
    assert_eq!(tasks(&harness, "shop_db"), before.1);
    assert_eq!(harness.service(id(&harness, "shop_web")).revisions.len(), 1, "one change is one revision");
    harness.rollback(id(&harness, "shop_web"));
    harness.settle();
    assert_eq!(found(&harness, "shop_web"), "one");
}

#[test]
fn the_same_contents_change_nothing() {
    let mut harness = deployed();
    let (again, ids) = (shop("one"), harness.stack_ids(&shop("one")));
    let mut spec = again.clone().build();
    spec.services[0].spec.task.container.secrets[0].payload = key(&harness).unwrap().id;
    let applied = apply(&harness.state, spec, again.contents(), true, &ids, harness.now).unwrap();
    assert!(applied.transaction.changes.is_empty(), "{:?}", applied.transaction);
}

#[test]
fn tasks_that_have_a_content_already_stay_whatever_its_number() {
    let mut harness = deployed();
    harness.deploy(shop("bad"), false).unwrap();
    harness.settle();
    harness.rollback(id(&harness, "shop_web"));
    harness.settle();
    let before = tasks(&harness, "shop_web");
    assert_eq!(changed(&harness.deploy(shop("one"), false).unwrap()), "shop_key Update");
    harness.settle();
    assert_eq!((tasks(&harness, "shop_web"), found(&harness, "shop_web")), (before, "one".into()));
}

#[test]
fn a_new_content_also_gets_to_services_that_the_spec_does_not_name() {
    let mut harness = deployed();
    let guest = harness.create(service("guest").secret(&key(&harness).unwrap()));
    harness.settle();
    let changes = harness.deploy(shop("two"), false).unwrap();
    assert_eq!(changed(&changes), "shop_key Update, shop_web Update, guest Update");
    assert_eq!(found(&harness, "guest"), "two");
    assert_eq!(harness.service(guest).revisions.len(), 1);
}

#[test]
fn a_job_is_not_run_anew_for_a_new_content() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let with_job = |content: &str, image: &str| {
        stack("shop")
            .secret("shop_key", content)
            .service(service("shop_job").job(1, 1).image(image))
            .using("shop_key")
    };
    let run = |harness: &TestHarness| harness.service(id(harness, "shop_job")).job.clone().unwrap().iteration;
    harness.deploy(with_job("one", "app:1"), false).unwrap();
    let first = run(&harness);
    assert_eq!(
        changed(&harness.deploy(with_job("two", "app:1"), false).unwrap()),
        "shop_key Update, shop_job Update"
    );
    assert_eq!((run(&harness), found(&harness, "shop_job").as_str()), (first, "two"));
    harness.deploy(with_job("three", "app:2"), false).unwrap();
    assert!(run(&harness) > first);
}

#[test]
fn what_the_spec_no_longer_has_goes_once_no_service_can_go_back_to_it() {
    let mut harness = deployed();
    let without = |image: &str| {
        stack("shop").service(service("shop_web").replicas(2).image(image)).service(service("shop_db"))
    };
    assert_eq!(changed(&harness.deploy(without("app:1"), false).unwrap()), "shop_web Update");
    harness.settle();
    assert!(key(&harness).is_some(), "only --prune removes");
    assert_eq!(changed(&harness.deploy(without("app:1"), true).unwrap()), "shop_key Remove");
    harness.settle();
    assert!(key(&harness).is_some(), "the service may be rolled back to it");
    // Asked for again, it stays.
    let again = harness.deploy(without("app:1").secret("shop_key", "one"), false).unwrap();
    assert_eq!(changed(&again), "");
    harness.deploy(without("app:1"), true).unwrap();
    assert_eq!(changed(&harness.deploy(without("app:2"), false).unwrap()), "shop_web Update");
    harness.settle();
    assert!(key(&harness).is_none());
}

#[test]
fn a_secret_that_others_use_is_in_the_way_of_its_removal() {
    let mut harness = deployed();
    let guest = harness.create(service("guest").secret(&key(&harness).unwrap()));
    let expected =
        "secret shop_key: it is in use by service `guest`, outside of the stack: update or remove them first";
    let without = stack("shop").service(service("shop_web"));
    assert_eq!(harness.deploy(without, true).unwrap_err(), expected);
    let known = harness.state.stack_named(&"shop".parse().unwrap()).unwrap().clone();
    assert_eq!(remove(&harness.state, &known, harness.now).unwrap_err().to_string(), expected);
    harness.remove(guest);
    let removed = remove(&harness.state, &known, harness.now).unwrap();
    assert_eq!(removed.payloads.len(), 1);
    harness.apply(&removed.transaction);
    harness.settle();
    assert_eq!((harness.state.payloads().count(), harness.state.stacks().count()), (0, 0));
}

#[test]
fn secrets_of_others_are_left_alone_and_a_refusal_makes_nothing() {
    let mut harness = TestHarness::new();
    harness.add_secret("shop_key", "theirs");
    let before = harness.state.clone();
    let wanted = shop("ours").secret("shop_more", "more").service(service("shop_db").global());
    let refused = harness.deploy(wanted, false).unwrap_err();
    assert!(
        refused.starts_with("secret shop_key: a secret with this name already exists outside the stack"),
        "{refused}"
    );
    assert_eq!(harness.state, before);
}

#[test]
fn labels_can_be_changed_alone_and_templates_not_at_all() {
    let harness = deployed();
    let asked = |edit: &dyn Fn(&mut PayloadSpec)| {
        let wanted = stack("shop").secret("shop_key", "one");
        let contents = wanted.contents();
        let mut spec = wanted.build();
        edit(&mut spec.payloads[0]);
        let ids = NewIds { payloads: BTreeMap::new(), ..TestHarness::new().stack_ids(&stack("shop")) };
        apply(&harness.state, spec, contents, false, &ids, harness.now)
            .map_err(|problems| problems.to_string())
    };
    let labelled = asked(&|spec| drop(spec.labels.insert("a".into(), "b".into()))).unwrap();
    let object =
        StackObject::Payload { kind: PayloadKind::Secret, content_differs: false, labels_differ: true };
    assert_eq!(labelled.changes[0].object, object);
    let changed = labelled.state.payload(key(&harness).unwrap().id).unwrap();
    assert_eq!((changed.spec.labels["a"].as_str(), changed.newest()), ("b", 1));
    assert_eq!(
        asked(&|spec| spec.templated = true).unwrap_err(),
        "secret shop_key: the template_driver of a secret cannot be changed: give it another name"
    );
}

#[test]
fn stacks_from_before_there_were_secrets_in_them_are_read() {
    #[derive(serde::Serialize)]
    struct Spec {
        name: Name,
        services: Vec<proto::model::StackService>,
        networks: Vec<proto::model::NetworkSpec>,
    }
    #[derive(serde::Serialize)]
    struct Before {
        id: proto::model::StackId,
        version: u64,
        created_at: Timestamp,
        updated_at: Timestamp,
        spec: Spec,
        waiting: BTreeSet<ServiceId>,
        leaving: BTreeSet<proto::model::NetworkId>,
        removing: bool,
    }
    let mut harness = TestHarness::new();
    harness.deploy(stack("shop").network("shop_front").service(service("shop_web")), false).unwrap();
    let known =
        Stack { records_kernel_options: false, ..Stack::clone(harness.state.stacks().next().unwrap()) };
    let StackSpec { name, services, networks, .. } = StackSpec::clone(&known.spec);
    let Stack { id, version, created_at, updated_at, waiting, leaving, removing, .. } = known.clone();
    let spec = Spec { name, services, networks };
    let before = Before { id, version, created_at, updated_at, spec, waiting, leaving, removing };
    for written in [rmp_serde::to_vec_named(&before).unwrap(), rmp_serde::to_vec(&before).unwrap()] {
        assert_eq!(rmp_serde::from_slice::<Stack>(&written).unwrap(), known);
    }
}
