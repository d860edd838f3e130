//! The separation of stacks: every kind of object, by every way to refer to it.

use super::{
    RegistryCheck, RequestedImage, check_implicit_volumes, registry_check, seen,
    tests::{creating, may, person, volume},
};
use crate::{
    images::{
        access, project_files,
        testing::{digest, image, push},
    },
    queries::{
        find,
        ownership::{is_own, is_own_volume},
    },
    requests,
    state::{
        Change, ObjectId, State, Transaction,
        records::{
            project_archives::{self, used_by},
            volumes::Contents,
        },
    },
    testing::{ServiceBuilder, TestHarness, network_spec, node, route, service, stack},
    volumes::{self, Observation},
};
use proto::model::{
    Content, Id, MountKind, NetworkSpec, NodeId, PayloadKind, PayloadSpec, RegistryLogin, Route, RouteTls,
    ServiceSpec, User, UserRole, VolumeOptions, project_files::DIGEST_LABEL, stack::STACK_LABEL,
};
use std::collections::{BTreeMap, BTreeSet};

/// The user's stack, an unrelated one, and one whose names start with those of the user's.
const STACKS: [&str; 3] = ["shop", "bank", "shop_prod"];

#[derive(Debug, Clone, Copy)]
enum Kind {
    Stack,
    Service,
    Task,
    Network,
    Payload(PayloadKind),
    Volume,
    BuiltImage,
    ExternalImage,
    ProjectFiles,
}

#[derive(Debug, Clone, Copy)]
enum By {
    Name,
    Id,
    IdPrefix,
    Digest,
    Template,
    /// A name that the stack does not use yet, for a new object.
    FreeName,
}

fn shop_operator() -> User {
    person(UserRole::Operator, &["shop"])
}

fn labels(stack: &str) -> BTreeMap<String, String> {
    [(STACK_LABEL.to_owned(), stack.to_owned())].into()
}

fn new_service() -> ServiceBuilder {
    service("shop_new").of_stack("shop")
}

fn creating_payload(
    harness: &TestHarness,
    id: u128,
    kind: PayloadKind,
    name: &str,
    stack: &str,
) -> Transaction {
    let spec = PayloadSpec { kind, name: name.parse().unwrap(), labels: labels(stack), templated: false };
    requests::payload::create(
        &harness.state,
        Id::from_bits(id),
        spec,
        Content::checked("x".into()),
        harness.now,
    )
    .unwrap()
}

/// Records the volumes of a node, each with its stack label.
fn observe(harness: &mut TestHarness, node: NodeId, found: &[(&str, Option<&str>)]) {
    let found = found.iter().map(|&(name, stack)| Observation {
        name: name.to_owned(),
        contents: Contents::Data,
        stack: stack.map(str::to_owned),
        imported_at: None,
        host_contents: None,
    });
    let state = &harness.state;
    let transaction = volumes::observe(state, node, state.version(), &BTreeSet::new(), found.collect());
    harness.apply(&transaction);
}

/// Returns a cluster in which each of [`STACKS`] has one object of every kind.
fn cluster() -> TestHarness {
    let mut harness = TestHarness::new();
    let node = harness.add(node(1));
    for (index, name) in (1_u128..).zip(STACKS) {
        let object = format!("{name}_it");
        let web = service(&object).image(&format!("registry.test/{name}:1"));
        harness.deploy(stack(name).network(&object).secret(&object, "x").service(web), false).unwrap();
        harness.apply(&creating_payload(&harness, index << 120, PayloadKind::Config, &object, name));
        harness
            .apply(&Transaction::of_catalog(project_files::add(name, &digest(name), 1, node), harness.now));
    }
    harness.settle();
    let names = STACKS.map(|stack| format!("{stack}_node-1_7"));
    observe(&mut harness, node, &Vec::from_iter(names.iter().map(String::as_str).zip(STACKS.map(Some))));
    harness
}

/// Returns the spellings of a reference to a stack's object; none if the kind has no such reference.
fn references(state: &State, kind: Kind, by: By, stack: &str) -> Vec<String> {
    let name = format!("{stack}_it");
    let of_object = |name: &str, id: String| match by {
        By::Name => vec![name.to_owned()],
        By::IdPrefix => vec![id[..12].to_owned()],
        By::Id => vec![id],
        By::FreeName if !matches!(kind, Kind::Stack | Kind::Task) => vec![format!("{stack}_free")],
        By::FreeName | By::Digest | By::Template => Vec::new(),
    };
    let id = digest(stack).to_string();
    let of_image = |repository: String| match by {
        By::Name => vec![format!("{repository}:1"), repository],
        By::Digest => vec![format!("{repository}@{id}"), format!("{repository}:1@{id}")],
        By::Id => vec![id.clone(), id[7..].to_owned()],
        By::IdPrefix => vec![id[..8].to_owned(), id[7..8].to_owned(), id[7..19].to_owned()],
        By::FreeName => vec![format!("{repository}:free")],
        By::Template => Vec::new(),
    };
    match kind {
        Kind::Stack => of_object(stack, find::stack(state, stack).unwrap().id.to_string()),
        Kind::Service => of_object(&name, find::service(state, &name).unwrap().id.to_string()),
        Kind::Task => {
            let slot = format!("{name}.1");
            of_object(&slot, find::task(state, &slot).unwrap().id.to_string())
        }
        Kind::Network => of_object(&name, find::network(state, &name).unwrap().id.to_string()),
        Kind::Payload(kind) => of_object(&name, find::payload(state, kind, &name).unwrap().id.to_string()),
        Kind::BuiltImage => of_image(format!("shoal.internal/{stack}/web")),
        Kind::ExternalImage => of_image(format!("registry.test/{stack}")),
        Kind::ProjectFiles => match by {
            By::Name => vec![project_archives::repository(stack)],
            By::Digest => vec![id],
            By::Id | By::IdPrefix | By::Template | By::FreeName => Vec::new(),
        },
        Kind::Volume => match by {
            By::Name => vec![format!("{stack}_node-1_7")],
            By::FreeName => vec![format!("{stack}_free")],
            By::Template => vec![
                [stack, "_{{.Node.Hostname}}_{{.Task.Slot}}"].concat(),
                ["{{.Service.Labels.", stack, "}}_node-1_7"].concat(),
            ],
            By::Id | By::IdPrefix | By::Digest => Vec::new(),
        },
    }
}

/// Returns each operation that takes the reference, and whether the user is allowed it.
fn attempts(
    harness: &TestHarness,
    user: &User,
    kind: Kind,
    by: By,
    reference: &str,
) -> Vec<(&'static str, bool)> {
    let (state, visible) = (&harness.state, seen(user, &harness.state));
    let allows = |transaction: Transaction| may(user, state, &transaction).is_ok();
    let runs = |builder: ServiceBuilder| allows(creating(harness, builder));
    match (kind, by) {
        (Kind::Stack, _) => {
            let removed = requests::stack::remove(state, find::stack(state, reference).unwrap(), harness.now);
            vec![
                ("read", find::stack(&visible, reference).is_ok()),
                ("remove", allows(removed.unwrap().transaction)),
            ]
        }
        (Kind::Service, By::FreeName) => vec![("create", runs(service(reference).of_stack("shop")))],
        (Kind::Service, _) => {
            let removal = requests::service::remove(find::service(state, reference).unwrap(), harness.now);
            vec![("read", find::service(&visible, reference).is_ok()), ("remove", allows(removal))]
        }
        (Kind::Task, _) => {
            let task = ObjectId::Task(find::task(state, reference).unwrap().id);
            vec![("read", find::task(&visible, reference).is_ok()), ("exec", is_own(user, state, task))]
        }
        (Kind::Network, By::FreeName) => {
            let spec = NetworkSpec { labels: labels("shop"), ..network_spec(reference) };
            vec![(
                "create",
                allows(requests::network::create(state, Id::from_bits(9), spec, harness.now).unwrap()),
            )]
        }
        (Kind::Network, _) => {
            let id = find::network(state, reference).unwrap().id;
            vec![
                ("read", find::network(&visible, reference).is_ok()),
                ("attach", runs(new_service().network(id))),
                ("remove", allows(Transaction::of(vec![Change::DeleteNetwork(id)]))),
            ]
        }
        (Kind::Payload(kind), By::FreeName) => {
            vec![("create", allows(creating_payload(harness, 9, kind, reference, "shop")))]
        }
        (Kind::Payload(kind), _) => {
            let payload = find::payload(state, kind, reference).unwrap();
            let mut all = vec![
                ("read", find::payload(&visible, kind, reference).is_ok()),
                ("remove", allows(Transaction::of(vec![Change::DeletePayload(payload.id)]))),
            ];
            let mut spec = new_service().secret(payload).build();
            if kind == PayloadKind::Config {
                spec.task.container.configs = std::mem::take(&mut spec.task.container.secrets);
            } else {
                let tls = RouteTls::Secret { chain: payload.spec.name.clone(), key: None };
                all.push(("route", runs(new_service().routed(Route { tls, ..route("shop.test", 80) }))));
            }
            all.push((
                "mount",
                allows(requests::service::create(state, Id::from_bits(9), spec, harness.now).unwrap()),
            ));
            all
        }
        (Kind::Volume, By::Template) => {
            let labeled = STACKS.iter().fold(new_service(), |builder, stack| builder.label(stack, stack));
            vec![("mount", runs(labeled.mount(volume(reference))))]
        }
        (Kind::Volume, _) => {
            vec![
                ("mount", runs(new_service().mount(volume(reference)))),
                ("transfer", is_own_volume(user, state, reference)),
            ]
        }
        (Kind::ProjectFiles, By::Name) => vec![("upload", access::check_write(user, reference).is_ok())],
        (Kind::ProjectFiles, _) => {
            let labels = [(DIGEST_LABEL.to_owned(), reference.to_owned())].into();
            let mount =
                MountKind::Volume { name: None, options: VolumeOptions { labels, ..Default::default() } };
            let mounts_as = |stack: &str| {
                let builder = service("new").of_stack(stack).mount(mount.clone());
                let spec = builder.clone().build();
                let is_found = used_by(&spec).any(|name| state.catalog().resolve(&name).is_some());
                is_found && runs(builder)
            };
            vec![("mount", STACKS.into_iter().any(mounts_as))]
        }
        (Kind::BuiltImage | Kind::ExternalImage, _) => {
            // The user has no credentials, so a check at the registry would fail.
            let needs_registry = registry_check(user, state, &requested(reference, None)).is_some();
            vec![("run", runs(new_service().image(reference)) && !needs_registry)]
        }
    }
}

fn requested(image: &str, login: Option<RegistryLogin>) -> RequestedImage {
    RequestedImage { service: "shop_new".into(), image: image.into(), login }
}

#[test]
fn no_reference_to_any_kind_of_object_reaches_another_stack() {
    let harness = cluster();
    let kinds = [
        Kind::Stack,
        Kind::Service,
        Kind::Task,
        Kind::Network,
        Kind::Payload(PayloadKind::Secret),
        Kind::Payload(PayloadKind::Config),
        Kind::Volume,
        Kind::BuiltImage,
        Kind::ExternalImage,
        Kind::ProjectFiles,
    ];
    let ways = [By::Name, By::Id, By::IdPrefix, By::Digest, By::Template, By::FreeName];
    for (kind, by) in kinds.into_iter().flat_map(|kind| ways.map(|by| (kind, by))) {
        let has_no_owner =
            matches!((kind, by), (Kind::BuiltImage | Kind::ExternalImage, By::Id | By::IdPrefix));
        for stack in STACKS {
            let users = [
                (shop_operator(), stack == "shop" && !has_no_owner),
                (person(UserRole::Operator, &[]), true),
            ];
            for reference in references(&harness.state, kind, by, stack) {
                for (user, expected) in &users {
                    let mut wrong = attempts(&harness, user, kind, by, &reference);
                    wrong.retain(|(_, is_allowed)| is_allowed != expected);
                    assert!(
                        wrong.is_empty(),
                        "{kind:?} {reference} of {stack}, as a user of {:?}: {wrong:?}",
                        user.stacks
                    );
                }
            }
        }
    }
}

#[test]
fn a_volume_is_authorized_by_its_owner_whatever_its_name() {
    let mut harness = TestHarness::new();
    let lost = harness.add(node(3));
    let writers = [("shop", "shop_lost"), ("bank", "shop_lost_by_bank")]
        .map(|(stack, name)| harness.create(service(name).of_stack(stack).volume(name)));
    harness.settle();
    harness.remove_node(lost);
    for writer in writers {
        harness.update(writer, |spec| spec.task.container.mounts.clear());
    }
    let [first, second] = [1, 2].map(|number| harness.add(node(number)));
    let (shop, bank) = (Some("shop"), Some("bank"));
    let found = [
        ("uploads", shop),
        ("shop_split", shop),
        ("shop_prod_data", Some("shop_prod")),
        ("shop_unowned", None),
        ("shop_mounted", None),
        ("shop_slot12", bank),
        ("shop_on_node-2", bank),
    ];
    observe(&mut harness, first, &found);
    observe(&mut harness, second, &[("shop_split", bank)]);
    harness.create(service("shop_db").of_stack("shop").volume("shop_mounted"));
    harness.create(service("bank_db").of_stack("bank").volume("shop_pending{{.Task.Slot}}"));
    harness.create(service("backup").volume("uploads"));
    let may_mount = |mount| {
        let spec = new_service().mount(mount).build();
        let created = crate::updater::new_service(proto::model::ServiceId::from_bits(9), spec, harness.now);
        let changes = vec![Change::PutService(Box::new(created))];
        may(&shop_operator(), &harness.state, &Transaction { expect: Vec::new(), changes }).is_ok()
    };
    for (name, expected) in [
        ("uploads", true),
        ("shop_mounted", true),
        ("shop_lost", true),
        ("shop_{{.Task.Slot}}", true),
        ("shop_split", false),
        ("shop_prod_data", false),
        ("shop_unowned", false),
        ("shop_lost_by_bank", false),
        ("shop_pending3", false),
        ("shop_pending{{ .Task.Slot }}", false),
        ("shop_slot{{.Task.Slot}}", false),
        ("shop_slot{{.Task.Slot}}2", false),
        ("shop_on_{{.Node.Hostname}}", false),
    ] {
        assert_eq!(may_mount(volume(name)), expected, "{name}");
    }
    for stack in STACKS {
        let options = VolumeOptions { labels: labels(stack), folder_only: true, ..VolumeOptions::default() };
        assert_eq!(may_mount(MountKind::Volume { name: Some("shop_new".into()), options }), stack == "shop");
    }
}

#[test]
fn a_volume_with_a_templated_name_keeps_its_owner_when_no_service_mounts_it() {
    let mut harness = TestHarness::new();
    let node = harness.add(node(1));
    let id = harness.create(new_service().volume("shop_{{.Node.Hostname}}"));
    observe(&mut harness, node, &[("shop_node-1", None)]);
    harness.update(id, |spec| spec.task.container.mounts.clear());
    assert!(is_own_volume(&shop_operator(), &harness.state, "shop_node-1"));
}

#[test]
fn a_deployed_service_stays_updatable_with_what_its_user_could_not_give_it() {
    let mut harness = cluster();
    let id = harness.create(service("bank_old").of_stack("shop").image("abc").volume("bank_node-1_7"));
    let deployed = harness.service(id);
    let mut spec = ServiceSpec::clone(&deployed.spec);
    spec.task.force_update += 1;
    let update = requests::service::update(&harness.state, &deployed, deployed.version, spec, harness.now);
    assert_eq!(may(&shop_operator(), &harness.state, &update.unwrap()), Ok(()));
    assert!(!is_own_volume(&shop_operator(), &harness.state, "bank_node-1_7"));
}

#[test]
fn names_are_reserved_for_stacks_that_are_not_deployed_yet() {
    let mut harness = TestHarness::new();
    let other = person(UserRole::Operator, &["shop_eu"]);
    harness.edit_cluster(|cluster| drop(cluster.people.insert(other.id, other)));
    for (name, expected) in [("pay_web", false), ("shop_eu_web", false), ("shop_us_web", true), ("web", true)]
    {
        let creation = creating(&harness, service(name).of_stack("shop"));
        assert_eq!(may(&shop_operator(), &harness.state, &creation).is_ok(), expected, "{name}");
    }
}

#[test]
fn a_stack_starts_to_share_another_stacks_volume_only_explicitly() {
    let mut harness = cluster();
    let implicit = ["shop_prod_node-1_7".to_owned()];
    let shop = stack("shop").service(service("shop_db").volume(&implicit[0]));
    let spec = shop.clone().build();
    let error = check_implicit_volumes(&harness.state, &spec, &implicit).unwrap_err().to_string();
    assert!(error.starts_with("volume shop_prod_node-1_7 belongs to stack shop_prod"), "{error}");
    assert_eq!(check_implicit_volumes(&harness.state, &spec, &[]), Ok(()));
    harness.deploy(shop, false).unwrap();
    assert_eq!(check_implicit_volumes(&harness.state, &spec, &implicit), Ok(()));
}

#[test]
fn an_image_is_checked_with_the_credentials_for_its_registry_unless_it_is_published() {
    const IMAGE: &str = "registry.test/bank:1";
    let mut harness = cluster();
    let login = |registry: &str| {
        Some(RegistryLogin { registry: registry.into(), username: "eve".into(), password: "x".into() })
    };
    for (given, used) in [(login("registry.test"), login("registry.test")), (login("other.test"), None)] {
        let check = registry_check(&shop_operator(), &harness.state, &requested(IMAGE, given));
        assert_eq!(check, Some(RegistryCheck { image: IMAGE.into(), login: used }));
    }
    let changes = push(NodeId::from_bits(1), "registry.test/bank", Some("1"), "manifest", image(&["config"]));
    harness.apply(&Transaction::of_catalog(changes, harness.now));
    assert_eq!(registry_check(&shop_operator(), &harness.state, &requested(IMAGE, None)), None);
}
