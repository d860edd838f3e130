use super::*;
use crate::testing::{BROKEN_IMAGE, TestHarness, network_in, network_spec, node, service, stack};
use proto::model::{Autoscale, HealthStatus, ServiceMode, StackCondition, TaskState, TaskStatus};
use std::time::Duration;

fn named(harness: &TestHarness, name: &str) -> Arc<Service> {
    harness.state.service_named(&name.parse().unwrap()).expect("the service is there").clone()
}

fn changes(changes: &[(String, Action)]) -> String {
    changes.iter().map(|(name, action)| format!("{name} {action:?}")).collect::<Vec<_>>().join(", ")
}

#[test]
fn a_stack_is_made_changed_and_made_smaller_in_one_change_each() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let shop = |image: &str| {
        stack("shop").network("shop_front").service(service("shop_web").image(image).replicas(2))
    };
    let with_db = shop("app:1").service(service("shop_db"));
    let before = harness.state.version();
    let ids = harness.stack_ids(&with_db);
    let with_db = with_db.attached(ids.networks[&"shop_front".parse().unwrap()]);
    let made = harness.deploy_as(with_db.clone(), false, &ids).unwrap();
    assert_eq!(changes(&made), "shop_front Create, shop_web Create, shop_db Create");
    assert_eq!(harness.state.version(), before + 1);
    harness.settle();
    assert_eq!(harness.states(named(&harness, "shop_web").id), [TaskState::Running; 2]);
    let image = harness.state.to_image();
    assert_eq!(State::from_image(image).unwrap().stacks().count(), 1);

    // Asked for again, nothing happens at all.
    let known = harness.state.network_named(&"shop_front".parse().unwrap()).unwrap().id;
    let again = shop("app:1").service(service("shop_db")).attached(known);
    let version = harness.state.version();
    let ids = harness.stack_ids(&again);
    let applied = apply(&harness.state, again.build(), Vec::new(), true, &ids, harness.now).unwrap();
    assert!(applied.transaction.changes.is_empty(), "{:?}", applied.transaction);
    assert_eq!(harness.state.version(), version);

    let changed = harness.deploy(shop("app:2"), false).unwrap();
    assert_eq!(changes(&changed), "shop_front None, shop_web Update");
    assert!(!named(&harness, "shop_db").removing, "only --prune removes");
    let pruned = harness.deploy(shop("app:2"), true).unwrap();
    assert_eq!(changes(&pruned), "shop_front None, shop_web None, shop_db Remove");
    harness.settle();
    assert!(harness.state.service_named(&"shop_db".parse().unwrap()).is_none());
}

#[test]
fn of_a_network_only_what_no_node_knows_of_is_changed() {
    let mut harness = TestHarness::new();
    let with = |change: fn(&mut NetworkSpec)| {
        let mut network = network_spec("shop_front");
        change(&mut network);
        stack("shop").network_of(network).service(service("shop_web"))
    };
    harness.deploy(with(|_| {}), false).unwrap();
    let known =
        |harness: &TestHarness| harness.state.network_named(&"shop_front".parse().unwrap()).unwrap().clone();
    let before = known(&harness);
    let labelled: fn(&mut NetworkSpec) = |network| drop(network.labels.insert("a".into(), "b".into()));
    let changed = harness.deploy(with(labelled), false).unwrap();
    assert_eq!(changes(&changed), "shop_front Update, shop_web None");
    let after = known(&harness);
    assert_eq!((after.id, after.vni, after.spec.labels["a"].as_str()), (before.id, before.vni, "b"));
    assert_eq!(changes(&harness.deploy(with(labelled), false).unwrap()), "shop_front None, shop_web None");
    assert!(harness.deploy(with(|network| network.internal = true), false).unwrap_err().contains("internal"));
}

#[test]
fn what_is_in_the_way_is_said_all_at_once_and_nothing_is_done() {
    let mut harness = TestHarness::new();
    harness.create(service("shop_web"));
    harness.create(service("other").ingress_port(80));
    harness.add_network(network_spec("shop_back"));
    harness.deploy(stack("shop").network("shop_front").service(service("shop_db")), false).unwrap();
    let wanted = stack("shop")
        .network_of(network_in("shop_front", "10.9.0.0/24"))
        .network("shop_back")
        .service(service("shop_web"))
        .service(service("shop_api").ingress_port(80))
        .service(service("shop_db").global());
    let before = harness.state.clone();
    let refused = harness.deploy(wanted, true).unwrap_err();
    let expected = "\
network shop_front: a network cannot be updated, and this one differs in ipam: rename it, or remove the stack first
network shop_back: a network with this name already exists outside the stack: set external: true to use it, or rename the stack's network
service shop_web: a service with this name already exists outside the stack: rename one of them, or remove the existing one
service shop_api: port 80/tcp conflicts with a port of service `other`, and an ingress port cannot be shared: choose another port";
    assert_eq!(refused, expected);
    assert_eq!(harness.state, before);
}

#[test]
fn two_services_of_one_stack_can_not_have_one_port() {
    let mut harness = TestHarness::new();
    let wanted =
        stack("shop").service(service("shop_a").ingress_port(80)).service(service("shop_b").ingress_port(80));
    let refused = harness.deploy(wanted, false).unwrap_err();
    assert!(
        refused.starts_with("service shop_b: port 80/tcp conflicts with a port of service `shop_a`"),
        "{refused}"
    );
    assert_eq!(harness.state.services().count(), 0);
}

#[test]
fn a_scale_that_is_not_asked_for_stays() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let shop = |image: &str| stack("shop").service(service("shop_web").image(image).replicas(1));
    harness.deploy(shop("app:1").of_any_scale(), false).unwrap();
    let web = named(&harness, "shop_web").id;
    harness.scale(web, 5);
    harness.deploy(shop("app:2").of_any_scale(), false).unwrap();
    assert_eq!(harness.service(web).spec.mode, ServiceMode::Replicated { replicas: 5 });
    harness.deploy(shop("app:2"), false).unwrap();
    assert_eq!(harness.service(web).spec.mode, ServiceMode::Replicated { replicas: 1 });
}

#[test]
fn a_number_beside_the_bounds_of_a_scaled_service_can_not_be_changed() {
    let mut harness = TestHarness::new();
    let bounds = Autoscale { cpu: Some(50), ..Autoscale::between(1, 8) };
    let shop = |replicas| {
        stack("shop").service(service("shop_web").cpus(1000).replicas(replicas).autoscale(bounds.clone()))
    };
    harness.deploy(shop(2), false).unwrap();
    let refused = harness.deploy(shop(3), false).unwrap_err();
    assert!(refused.contains("remove `replicas`"), "{refused}");
    harness.deploy(shop(3).of_any_scale(), false).unwrap();
}

#[test]
fn a_stack_is_removed_with_its_networks_once_its_tasks_have_ended() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let shop = stack("shop").network("shop_front").service(service("shop_web"));
    let ids = harness.stack_ids(&shop);
    let front = ids.networks[&"shop_front".parse().unwrap()];
    harness.deploy_as(shop.clone().attached(front), false, &ids).unwrap();
    harness.settle();
    let known = |harness: &TestHarness| harness.state.stack_named(&"shop".parse().unwrap()).cloned();
    // Something else that is in the network is in the way.
    let guest = harness.create(service("guest").network(front));
    let refused = remove(&harness.state, &known(&harness).unwrap(), harness.now).unwrap_err().to_string();
    assert_eq!(
        refused,
        "network shop_front: it is in use by service `guest`, outside of the stack: update or remove them first"
    );
    harness.remove(guest);
    harness.settle();
    let removed = remove(&harness.state, &known(&harness).unwrap(), harness.now).unwrap();
    assert_eq!((removed.services.len(), removed.networks.len()), (1, 1));
    harness.apply(&removed.transaction);
    assert!(harness.deploy(shop, false).unwrap_err().contains("is being removed"));
    assert!(harness.state.network(front).is_some(), "a task still has an address in it");
    harness.settle();
    assert!(known(&harness).is_none() && harness.state.network(front).is_none());
    assert_eq!(harness.state.services().count(), 0);
}

#[test]
fn a_network_that_is_no_longer_named_goes_once_no_service_can_go_back_to_it() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let shop = stack("shop").network("shop_front").service(service("shop_web"));
    let ids = harness.stack_ids(&shop);
    let front = ids.networks[&"shop_front".parse().unwrap()];
    harness.deploy_as(shop.attached(front), false, &ids).unwrap();
    harness.settle();
    let without = |image: &str| stack("shop").service(service("shop_web").image(image));
    let changed = harness.deploy(without("app:1"), true).unwrap();
    assert_eq!(changes(&changed), "shop_web Update, shop_front Remove");
    harness.settle();
    assert!(harness.state.network(front).is_some(), "the service may be rolled back to it");
    harness.deploy(without("app:2"), true).unwrap();
    harness.settle();
    assert!(harness.state.network(front).is_none());
}

#[test]
fn services_are_started_after_those_that_they_depend_on() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let shop = stack("shop")
        .service(service("shop_web"))
        .after("shop_db", StackCondition::Healthy)
        .after("shop_job", StackCondition::Completed)
        .service(service("shop_db"))
        .service(
            service("shop_job").restart(|restart| restart.condition = proto::model::RestartCondition::None),
        );
    harness.deploy(shop.clone(), false).unwrap();
    let [web, db, job] = ["shop_web", "shop_db", "shop_job"].map(|name| named(&harness, name).id);
    harness.pass();
    let waiting = harness.live(web)[0].clone();
    assert_eq!(
        waiting.status.message,
        "waiting for service shop_db to be healthy and for service shop_job to complete"
    );
    harness.settle();
    assert_eq!(
        (harness.states(db), harness.states(web)),
        (vec![TaskState::Running], vec![TaskState::Pending])
    );
    assert_eq!(harness.live(web)[0].status.message, "waiting for service shop_job to complete");
    let done = harness.live(job)[0].clone();
    harness.report(&done, TaskState::Complete);
    harness.settle();
    assert_eq!(harness.states(web), [TaskState::Running]);
    // Only the first start waits.
    harness.update_image(db, BROKEN_IMAGE);
    harness.run_for(std::time::Duration::from_secs(5));
    harness.deploy(shop.service(service("shop_more")), false).unwrap();
    harness.fail_one(web);
    harness.run_for(std::time::Duration::from_secs(10));
    assert!(harness.states(web).contains(&TaskState::Running), "{:?}", harness.states(web));
}

#[test]
fn who_depends_on_a_job_on_a_schedule_waits_for_no_run_of_it() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let shop = |condition| {
        let report = service("shop_report").job(1, 1).at("@daily");
        stack("shop").service(report).service(service("shop_web")).after("shop_report", condition)
    };
    let refused = harness.deploy(shop(StackCondition::Completed), false).unwrap_err();
    assert!(refused.starts_with("service shop_web: cannot wait for service shop_report"), "{refused}");
    harness.deploy(shop(StackCondition::Started), false).unwrap();
    harness.run_for(Duration::from_secs(30));
    assert_eq!(harness.states(named(&harness, "shop_web").id), [TaskState::Running]);
}

#[test]
fn started_is_less_than_healthy() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let shop = stack("shop")
        .service(service("shop_db"))
        .service(service("shop_soon"))
        .after("shop_db", StackCondition::Started)
        .service(service("shop_late"))
        .after("shop_db", StackCondition::Healthy);
    harness.deploy(shop, false).unwrap();
    harness.pass();
    let [db, soon, late] = ["shop_db", "shop_soon", "shop_late"].map(|name| named(&harness, name).id);
    let task = harness.live(db)[0].clone();
    let report = |harness: &mut TestHarness, state, health| {
        let status = TaskStatus { state, health, ..TaskStatus::new(harness.now) };
        harness.change(Change::ReportStatus { task: task.id, status });
        harness.pass();
        [soon, late].map(|service| harness.live(service)[0].node.is_some())
    };
    let health = |serial, ready| {
        Some(Box::new(HealthStatus { serial, ready, message: String::new(), has_failed: false }))
    };
    assert_eq!(report(&mut harness, TaskState::Starting, None), [false, false]);
    assert_eq!(report(&mut harness, TaskState::Starting, health(1, false)), [true, false]);
    assert_eq!(report(&mut harness, TaskState::Running, health(2, false)), [true, false]);
    assert_eq!(report(&mut harness, TaskState::Running, health(3, true)), [true, true]);
}

#[test]
fn a_rejected_network_adds_no_errors_for_its_services() {
    let mut harness = TestHarness::new();
    let network = NetworkSpec { encrypted: true, ..network_spec("shop_front") };
    let shop = stack("shop").network_of(network).service(service("shop_web"));
    let ids = harness.stack_ids(&shop);
    let shop = shop.attached(ids.networks[&"shop_front".parse().unwrap()]);
    let error = harness.deploy_as(shop, false, &ids).unwrap_err();
    assert!(error.contains("shop_front") && !error.contains("shop_web"), "{error}");
}
