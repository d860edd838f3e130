//! Who may do what to which object.

use super::*;
use crate::{
    queries::ownership::{is_own_volume, named_volume},
    replacement::ELIGIBLE,
    requests::{node, service::create},
    state::Transaction,
    testing::{ServiceBuilder, TestHarness, macvlan_in, network_spec, node as a_node, service, stack},
};
use proto::model::{
    Autoscale, Availability, MetricQuery, MountKind, NetworkSpec, NodeSpec, Role, Service, ServiceId,
    ServiceSpec, Timestamp, VolumeDevice, VolumeOptions, stack::STACK_LABEL,
};
use std::sync::Arc;

pub(super) fn person(level: UserRole, stacks: &[&str]) -> User {
    User {
        id: PersonId::from_bits(1),
        name: "eve".parse().unwrap(),
        level,
        stacks: stacks.iter().map(|stack| stack.parse().unwrap()).collect(),
        stack_prefixes: Default::default(),
        token: TokenDigest([7; 32]),
        expiry: None,
        created_at: Timestamp(0),
    }
}

/// Whether the person may make a change; why not in words.
pub(super) fn may(who: &User, state: &State, transaction: &Transaction) -> Result<(), String> {
    let mut after = state.clone();
    after.apply(transaction).unwrap();
    check(who, state, &after, &transaction.changes).map_err(|denied| denied.to_string())
}

fn of_stack(name: &str, stack: &str) -> ServiceBuilder {
    service(name).of_stack(stack)
}

pub(super) fn creating(harness: &TestHarness, builder: ServiceBuilder) -> Transaction {
    create(&harness.state, ServiceId::from_bits(9), builder.build(), harness.now).unwrap()
}

fn bind(source: &str) -> MountKind {
    MountKind::Bind { source: source.into(), options: Default::default() }
}

/// As somebody asks for it who is no admin.
pub(super) fn volume(name: &str) -> MountKind {
    let options = VolumeOptions { folder_only: true, ..VolumeOptions::default() };
    MountKind::Volume { name: Some(name.into()), options }
}

#[test]
fn a_service_is_changed_by_operators_of_its_stack_and_of_the_cluster() {
    let harness = TestHarness::new();
    let change = creating(&harness, of_stack("shop_web", "shop"));
    for (level, stacks, allowed) in [
        (UserRole::Viewer, &[][..], false),
        (UserRole::Operator, &[], true),
        (UserRole::Admin, &[], true),
        (UserRole::Viewer, &["shop"], false),
        (UserRole::Operator, &["shop", "blog"], true),
        (UserRole::Operator, &["blog"], false),
        (UserRole::Operator, &["shop_web"], false),
    ] {
        let answer = may(&person(level, stacks), &harness.state, &change);
        assert_eq!(answer.is_ok(), allowed, "{level} {stacks:?}: {answer:?}");
    }
    let free = creating(&harness, service("web"));
    let refused = may(&person(UserRole::Operator, &["shop"]), &harness.state, &free).unwrap_err();
    assert_eq!(refused, "service web is out of scope: eve may only change objects in stack shop");
}

#[test]
fn nothing_is_taken_from_another_stack_by_a_new_label() {
    let mut harness = TestHarness::new();
    let id = harness.create(of_stack("web", "blog"));
    let mut stolen = Service::clone(&harness.service(id));
    let spec = Arc::make_mut(&mut stolen.spec);
    spec.labels.insert(STACK_LABEL.into(), "shop".into());
    let change = Transaction::of(vec![Change::PutService(Box::new(stolen))]);
    for stack in ["shop", "blog"] {
        assert!(may(&person(UserRole::Operator, &[stack]), &harness.state, &change).is_err(), "{stack}");
    }
    assert_eq!(may(&person(UserRole::Operator, &[]), &harness.state, &change), Ok(()));
}

#[test]
fn only_an_admin_lets_a_service_reach_into_nodes_and_it_keeps_what_it_has() {
    let mut harness = TestHarness::new();
    let change = creating(&harness, service("web").mount(bind("/etc")));
    let refused = may(&person(UserRole::Operator, &[]), &harness.state, &change).unwrap_err();
    assert!(refused.starts_with("--mount type=bind,source=/etc: this grants host access"), "{refused}");
    assert_eq!(may(&person(UserRole::Admin, &[]), &harness.state, &change), Ok(()));

    let id = harness.create(service("web").mount(bind("/etc")));
    let changed = |harness: &TestHarness, edit: &dyn Fn(&mut ServiceSpec)| {
        let mut service = Service::clone(&harness.service(id));
        edit(Arc::make_mut(&mut service.spec));
        Transaction::of(vec![Change::PutService(Box::new(service))])
    };
    let scaled = changed(&harness, &|spec| spec.task.container.image = "other".into());
    assert_eq!(may(&person(UserRole::Operator, &[]), &harness.state, &scaled), Ok(()));
    let more = changed(&harness, &|spec| spec.task.container.cap_add = vec!["SYS_ADMIN".into()]);
    assert!(may(&person(UserRole::Operator, &[]), &harness.state, &more).unwrap_err().contains("--cap-add"));

    let logged = |name: &str, value: &str| {
        changed(&harness, &|spec| drop(spec.task.log.options.insert(name.into(), value.into())))
    };
    for (name, value, allowed) in [
        ("syslog-address", "udp://logs.lan", true),
        ("syslog-address", "unix:///run/docker.sock", false),
        ("fluentd-address", "127.0.0.1:80", false),
        ("syslog-tls-key", "/etc/shadow", false),
    ] {
        let answer = may(&person(UserRole::Operator, &[]), &harness.state, &logged(name, value));
        assert_eq!(answer.is_ok(), allowed, "{name}={value}: {answer:?}");
    }

    let profile = changed(&harness, &|spec| {
        spec.task.container.confinement.security.apparmor = Some("lets-all-through".into());
    });
    let refused = may(&person(UserRole::Operator, &[]), &harness.state, &profile).unwrap_err();
    assert!(refused.starts_with("--security-opt apparmor=lets-all-through"), "{refused}");

    let runc = changed(&harness, &|spec| spec.task.container.confinement.runtime = Some("runc".into()));
    assert!(
        may(&person(UserRole::Operator, &[]), &harness.state, &runc).unwrap_err().contains("--runtime runc")
    );
    for (url, allowed) in [("http://prometheus.lan:9090/p", true), ("http://localhost:2375", false)] {
        let query = MetricQuery { url: url.into(), query: "up".into(), target: 1.0, login: None };
        let autoscale = Autoscale { query: Some(query), ..Autoscale::between(1, 2) };
        let follows = changed(&harness, &|spec| spec.autoscale = Some(autoscale.clone()));
        let answer = may(&person(UserRole::Operator, &[]), &harness.state, &follows);
        assert_eq!(answer.is_ok(), allowed, "{url}: {answer:?}");
    }

    let lan = network_spec("lan");
    let on_link = NetworkSpec { kind: macvlan_in("lan", "10.1.0.0/24").kind, ..lan };
    assert!(!of_network(&person(UserRole::Operator, &[]), &on_link).of_nodes.is_empty());
}

#[test]
fn an_operator_may_only_read_the_time_zone_files() {
    let harness = TestHarness::new();
    for (source, read_only, allowed) in [
        ("/etc/localtime", true, true),
        ("/etc/timezone", true, true),
        ("/etc/localtime", false, false),
        ("/etc/timezone/../hostname", true, false),
        ("/etc", true, false),
    ] {
        let mut spec = of_stack("shop_web", "shop").mount(bind(source)).build();
        spec.task.container.mounts[0].read_only = read_only;
        let change = create(&harness.state, ServiceId::from_bits(9), spec, harness.now).unwrap();
        let result = may(&person(UserRole::Operator, &["shop"]), &harness.state, &change);
        assert_eq!(result.is_ok(), allowed, "{source} {read_only}: {result:?}");
    }
}

#[test]
fn a_denied_mount_has_its_service_and_field() {
    let harness = TestHarness::new();
    let change = creating(&harness, service("web").mount(volume("data")).mount(bind("/srv")));
    let mut after = harness.state.clone();
    after.apply(&change).unwrap();
    let denied =
        check(&person(UserRole::Operator, &[]), &harness.state, &after, &change.changes).unwrap_err();
    let problem = denied.problems().unwrap().0.remove(0);
    assert_eq!(problem.path, "task.container.mounts[1]");
    assert_eq!(problem.object.unwrap().name, "web");
}

#[test]
fn a_label_leads_a_service_to_nothing_else() {
    let mut harness = TestHarness::new();
    harness.deploy(stack("shop_big").service(service("shop_big_web")), false).unwrap();
    let folder = bind("/srv/{{.Service.Labels.folder}}");
    let id = harness.create(service("web").label("folder", "web").mount(folder));
    let mut changed = Service::clone(&harness.service(id));
    Arc::make_mut(&mut changed.spec).labels.insert("folder".into(), "others".into());
    let change = Transaction::of(vec![Change::PutService(Box::new(changed))]);
    let refused = may(&person(UserRole::Operator, &[]), &harness.state, &change).unwrap_err();
    assert!(
        refused.starts_with("--mount type=bind,source=/srv/others: this grants host access"),
        "{refused}"
    );

    let named = volume("shop_{{.Service.Labels.of}}");
    let [own, other] = ["data", "big_data"].map(|of| {
        let change = creating(&harness, of_stack("shop_web", "shop").label("of", of).mount(named.clone()));
        may(&person(UserRole::Operator, &["shop"]), &harness.state, &change)
    });
    assert_eq!(own, Ok(()));
    assert!(other.as_ref().unwrap_err().starts_with("volume shop_big_data"), "{other:?}");
}

#[test]
fn what_takes_an_admin_to_make_takes_one_to_use() {
    let mut harness = TestHarness::new();
    let lan = harness.add_network(macvlan_in("lan", "10.1.0.0/24"));
    let [operator, admin] = [UserRole::Operator, UserRole::Admin].map(|level| person(level, &[]));
    let attached = creating(&harness, service("web").network(lan));
    let refused = may(&operator, &harness.state, &attached).unwrap_err();
    assert!(refused.starts_with("--network lan: this grants host access"), "{refused}");
    assert_eq!(may(&admin, &harness.state, &attached), Ok(()));

    let volumes = |spec: &ServiceSpec| {
        let mounts = &spec.task.container.mounts;
        mounts.iter().map(|mount| named_volume(mount).unwrap().1.folder_only).collect::<Vec<_>>()
    };
    let by_name = || MountKind::Volume { name: Some("host".into()), options: VolumeOptions::default() };
    let mut made = service("web").mount(by_name()).build();
    assert!(may(&operator, &harness.state, &creating(&harness, service("web").mount(by_name()))).is_err());
    note_volumes(&mut made, None, Some(&admin));
    assert_eq!(volumes(&made), [false]);
    let mut changed = service("web").mount(by_name()).mount(volume("other")).build();
    note_volumes(&mut changed, Some(&made), Some(&operator));
    assert_eq!(volumes(&changed), [false, true], "what an admin has given it, it keeps");
    note_volumes(&mut made, Some(&changed), None);
    assert_eq!(volumes(&made), [false]);
    let mut again = service("web").mount(by_name()).mount(by_name()).build();
    note_volumes(&mut again, None, Some(&operator));
    let before = again.clone();
    note_volumes(&mut again, Some(&before), None);
    assert_eq!(volumes(&again), [true, true], "a change by root of something else gives it no more");
}

#[test]
fn a_refusal_names_no_password_of_a_mount() {
    let harness = TestHarness::new();
    let options = "username=me,password=hunter2".to_owned();
    let device = VolumeDevice { kind: "cifs".into(), source: "//nas/a".into(), options };
    let options = VolumeOptions { device: Some(device), ..VolumeOptions::default() };
    let share = MountKind::Volume { name: Some("nas".into()), options };
    let change = creating(&harness, service("web").mount(share));
    let refused = may(&person(UserRole::Operator, &[]), &harness.state, &change).unwrap_err();
    assert!(refused.contains("username=me,password=***"), "{refused}");
}

#[test]
fn an_operator_of_a_stack_uses_only_what_belongs_to_it() {
    let mut harness = TestHarness::new();
    let eve = person(UserRole::Operator, &["shop"]);
    harness.deploy(stack("shop").network("shop_front").service(service("shop_web")), false).unwrap();
    harness.deploy(stack("shop_big").service(service("shop_big_web")), false).unwrap();
    let front = harness.state.network_named(&"shop_front".parse().unwrap()).unwrap().id;
    let back = harness.add_network(network_spec("back"));
    let secret = harness.add_secret("key", "hunter2");
    let secret = harness.payload(secret);
    let own = || of_stack("shop_db", "shop");
    for (builder, refused) in [
        (own(), None),
        (own().network(front), None),
        (own().network(back), Some("network back")),
        (own().secret(&secret), Some("secret key")),
        (own().mount(volume("shop_data")), None),
        (own().mount(volume("blog_data")), Some("volume blog_data")),
        (own().mount(volume("shop_big_data")), Some("volume shop_big_data")),
        (own().mount(volume("shopdata")), Some("volume shopdata")),
    ] {
        let answer = may(&eve, &harness.state, &creating(&harness, builder));
        match refused {
            None => assert_eq!(answer, Ok(())),
            Some(object) => assert!(answer.clone().unwrap_err().starts_with(object), "{object}: {answer:?}"),
        }
    }
}

#[test]
fn who_is_a_manager_is_decided_by_admins() {
    let mut harness = TestHarness::new();
    let id = harness.add(a_node(1));
    let asked = |harness: &TestHarness, edit: &dyn Fn(&mut NodeSpec)| {
        let present = harness.state.node(id).unwrap();
        let mut spec = present.spec.clone();
        edit(&mut spec);
        node::update(&harness.state, present, present.version, spec, &Default::default(), harness.now)
            .unwrap()
    };
    let labelled = asked(&harness, &|spec| spec.labels = [("a".to_owned(), "b".to_owned())].into());
    let promoted = asked(&harness, &|spec| spec.role = Role::Manager);
    let eligible =
        asked(&harness, &|spec| drop(spec.labels.insert(MANAGER_LABEL.to_owned(), ELIGIBLE.to_owned())));
    let operator = person(UserRole::Operator, &[]);
    assert_eq!(may(&operator, &harness.state, &labelled), Ok(()));
    for chosen in [promoted, eligible] {
        let refused = may(&operator, &harness.state, &chosen).unwrap_err();
        assert!(refused.starts_with("eve is an operator, and only an admin may change node"), "{refused}");
        assert_eq!(may(&person(UserRole::Admin, &[]), &harness.state, &chosen), Ok(()));
    }
    assert!(may(&person(UserRole::Operator, &["shop"]), &harness.state, &labelled).is_err());
}

#[test]
fn an_operator_of_a_stack_sees_only_it_and_what_it_uses() {
    let mut harness = TestHarness::new();
    harness.add(a_node(1));
    let [used, other] = ["used", "other"].map(|name| harness.add_network(network_spec(name)));
    harness.create(of_stack("shop_web", "shop").network(used));
    let hidden = harness.create(of_stack("blog_web", "blog").network(other));
    harness.settle();
    let seen = seen(&person(UserRole::Viewer, &["shop"]), &harness.state);
    let names: Vec<String> = seen.services().map(|service| service.spec.name.to_string()).collect();
    assert_eq!(names, ["shop_web"]);
    assert_eq!((seen.tasks().count(), seen.tasks_of(hidden).count()), (1, 0));
    assert!(seen.network(used).is_some() && seen.network(other).is_none());
    assert!(seen.service_named(&"blog_web".parse().unwrap()).is_none());
    assert_eq!(seen.nodes().count(), 1);
}

#[test]
fn a_person_is_known_until_they_are_removed() {
    let mut harness = TestHarness::new();
    let eve = person(UserRole::Admin, &[]);
    let proofs = [Proof::Certificate(eve.id), Proof::Token(eve.token)];
    harness.edit_cluster(|cluster| drop(cluster.people.insert(eve.id, eve.clone())));
    for proof in proofs {
        assert_eq!(find(&harness.state, proof), Some(&eve));
    }
    assert_eq!(find(&harness.state, Proof::Token(TokenDigest([8; 32]))), None);
    let before = harness.state.clone();
    harness.edit_cluster(|cluster| cluster.people.clear());
    for proof in proofs {
        assert_eq!(find(&harness.state, proof), None);
    }
    let change = Change::PutCluster(Box::new(harness.state.cluster().unwrap().as_ref().clone()));
    assert_eq!(deeds(&before, &harness.state, [&change]), ["user eve"]);
}

#[test]
fn a_deed_says_which_fields_are_others_and_not_what_is_in_them() {
    let mut harness = TestHarness::new();
    let (node, web) = (harness.add(a_node(1)), harness.create(service("web")));
    let mut changed = Service::clone(&harness.service(web));
    let spec = Arc::make_mut(&mut changed.spec);
    spec.task.container.image = "web:2".into();
    spec.task.container.env = vec!["PASSWORD=hunter2".into()];
    let mut drained = harness.state.node(node).unwrap().as_ref().clone();
    drained.spec.availability = Availability::Drain;
    let mut cluster = harness.state.cluster().unwrap().as_ref().clone();
    cluster.spec.task_history_limit += 1;
    let changes = [
        Change::PutService(Box::new(changed)),
        Change::DeleteService(web),
        Change::PutNode(Box::new(drained)),
        Change::PutCluster(Box::new(cluster)),
    ];
    let node = harness.state.words(ObjectId::Node(node)).unwrap();
    let said = deeds(&harness.state, &harness.state, &changes);
    let drained = format!("{node} (availability)");
    let settings = "the cluster's settings (task history limit)";
    assert_eq!(said, ["service web (image, env)", drained.as_str(), settings]);

    let new = creating(&harness, service("db"));
    let mut after = harness.state.clone();
    after.apply(&new).unwrap();
    assert_eq!(deeds(&harness.state, &after, &new.changes), ["service db"]);
}

#[test]
fn a_pattern_covers_the_volumes_images_and_builds_of_matching_stacks_only() {
    let state = TestHarness::new().state;
    let mut ci = person(UserRole::Operator, &["shop-pr-", "blog"]);
    ci.stack_prefixes.insert("shop-pr-".parse().unwrap());
    for (stack, expected) in [("shop-pr-12", true), ("blog", true), ("shop", false), ("blog2", false)] {
        let allowed = [
            is_own_volume(&ci, &state, &format!("{stack}_db")),
            crate::images::access::check_write(&ci, &format!("shoal.internal/{stack}/web")).is_ok(),
            crate::builds::access::stack_for(Some(&ci), stack.parse().ok()).is_ok(),
        ];
        assert_eq!(allowed, [expected; 3], "{stack}");
    }
}
