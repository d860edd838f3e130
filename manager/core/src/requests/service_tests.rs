//! Requests about services: what is refused, and what an accepted one makes.

use super::*;
use crate::testing::{ServiceBuilder, TestHarness, macvlan_in, network_spec, node, service};
use proto::model::{NetworkAttachment, NetworkSpec, RolloutOrder, TaskNetwork};
use std::sync::Arc;

const NEW: ServiceId = ServiceId::from_bits(99);

fn harness() -> (TestHarness, ServiceId) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").replicas(1));
    harness.settle();
    (harness, web)
}

fn updated(
    harness: &TestHarness,
    web: ServiceId,
    version: u64,
    spec: ServiceSpec,
) -> Result<Transaction, ServiceError> {
    update(&harness.state, harness.state.service(web).unwrap(), version, spec, harness.now)
}

#[test]
fn a_name_is_given_once() {
    let (harness, _) = harness();
    let taken = create(&harness.state, NEW, service("web").build(), harness.now);
    assert_eq!(taken, Err(ServiceError::NameTaken("web".into())));
}

#[test]
fn an_update_is_stale_only_if_the_spec_has_changed() {
    let (mut harness, web) = harness();
    let seen = harness.state.service(web).unwrap().version;
    harness.fail_one(web);
    harness.settle();
    assert!(harness.state.service(web).unwrap().version > seen);
    let spec = service("web").replicas(2).build();
    harness.apply(&updated(&harness, web, seen, spec.clone()).unwrap());
    let stale = updated(&harness, web, seen, spec);
    assert_eq!(stale, Err(ServiceError::OutOfSequence { name: "web".into(), given: seen }));
}

#[test]
fn name_and_mode_stay() {
    let (harness, web) = harness();
    let seen = harness.state.service(web).unwrap().version;
    let renamed = updated(&harness, web, seen, service("www").replicas(1).build());
    assert_eq!(renamed, Err(ServiceError::Rename("web".into())));
    let global = updated(&harness, web, seen, service("web").global().build());
    assert_eq!(global, Err(ServiceError::ModeChange("web".into())));
}

#[test]
fn a_service_that_is_being_removed_is_not_changed() {
    let (mut harness, web) = harness();
    harness.remove(web);
    let service = harness.state.service(web).unwrap();
    assert_eq!(
        rollback(&harness.state, service, GoBack::default(), harness.now),
        Err(ServiceError::BeingRemoved("web".into()))
    );
}

#[test]
fn the_ingress_network_and_networks_that_are_gone_are_not_attached_to() {
    let harness = TestHarness::new();
    let ingress = crate::networks::ingress(&harness.state).unwrap().id;
    let refused = create(&harness.state, NEW, service("web").network(ingress).build(), harness.now);
    assert_eq!(refused, Err(ServiceError::IngressAttached("ingress".into())));
    let gone = NetworkId::from_bits(77);
    let refused = create(&harness.state, NEW, service("web").network(gone).build(), harness.now);
    assert_eq!(refused, Err(ServiceError::NetworkGone(gone)));
}

#[test]
fn without_an_ingress_network_no_port_is_published_on_every_node_not_even_by_a_rollback() {
    let (mut harness, web) = harness();
    let publishing = |spec: &ServiceSpec| {
        let ports = service("web").ingress_port(80).build().ports;
        ServiceSpec { ports, ..spec.clone() }
    };
    harness.update(web, |spec| *spec = publishing(spec));
    harness.settle();
    harness.update(web, |spec| spec.ports.clear());
    harness.settle();
    let ingress = networks::ingress(&harness.state).unwrap().id;
    let refused = harness.state.apply(&Transaction::of(vec![Change::DeleteNetwork(ingress)]));
    assert!(refused.is_err(), "the service may go back to it");
    let mut present = Service::clone(harness.state.service(web).unwrap());
    let previous = present.previous.take();
    harness.change(Change::PutService(Box::new(present.clone())));
    harness.change(Change::DeleteNetwork(ingress));
    let seen = harness.state.service(web).unwrap().version;
    let updated = updated(&harness, web, seen, publishing(&present.spec));
    assert_eq!(updated, Err(ServiceError::NoIngress));
    let created = create(&harness.state, NEW, service("other").ingress_port(81).build(), harness.now);
    assert_eq!(created, Err(ServiceError::NoIngress));
    assert!(create(&harness.state, NEW, service("other").host_port(81).build(), harness.now).is_ok());
    present.previous = previous;
    assert_eq!(
        rollback(&harness.state, &present, GoBack::default(), harness.now),
        Err(ServiceError::NoIngress)
    );
}

#[test]
fn tasks_of_internal_networks_are_not_promised_a_way_to_their_nodes() {
    let mut harness = TestHarness::new();
    let back = harness.add_network(NetworkSpec { internal: true, ..network_spec("back") });
    let front = harness.add_network(network_spec("front"));
    let mut spec = service("web").network(back).build();
    spec.task.container.hosts = vec!["h:host-gateway".parse().unwrap()];
    assert_eq!(create(&harness.state, NEW, spec.clone(), harness.now), Err(ServiceError::NoWayToHost));
    spec.task.attachments.push(NetworkAttachment::new(front));
    assert!(create(&harness.state, NEW, spec.clone(), harness.now).is_ok());
    spec.task.attachments.clear();
    assert!(create(&harness.state, NEW, spec.clone(), harness.now).is_ok());
    spec.task.network = TaskNetwork::None;
    assert_eq!(create(&harness.state, NEW, spec, harness.now), Err(ServiceError::NoWayToHost));
}

#[test]
fn a_port_of_a_node_is_not_published_for_tasks_that_nodes_do_not_lead_to() {
    let mut harness = TestHarness::new();
    let back = harness.add_network(NetworkSpec { internal: true, ..network_spec("back") });
    let lan = harness.add_network(macvlan_in("lan", "192.0.2.0/24"));
    let front = harness.add_network(network_spec("front"));
    let created = |service: ServiceBuilder| create(&harness.state, NEW, service.build(), harness.now);
    let web = || service("web").network(back).network(lan);
    assert_eq!(created(web().host_port(80)), Err(ServiceError::NoWayForPorts));
    assert!(created(web().network(front).host_port(80)).is_ok());
    assert!(created(web().ingress_port(80)).is_ok());
}

#[test]
fn an_update_is_not_refused_for_names_it_leaves_as_they_are() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let front = harness.add_network(network_spec("front"));
    let web = harness.create(service("web").network(front));
    let api = harness.create(service("api").network(front));
    // As it was allowed once.
    let mut with_alias = Service::clone(harness.state.service(web).unwrap());
    Arc::make_mut(&mut with_alias.spec).task.attachments[0].aliases =
        ["api", "v1"].map(|name| name.parse().unwrap()).into();
    harness.change(Change::PutService(Box::new(with_alias)));
    harness.settle();
    let refused = create(&harness.state, NEW, service("v1").network(front).build(), harness.now);
    assert!(matches!(refused, Err(ServiceError::Alias(_))), "{refused:?}");
    let seen = harness.state.service(api).unwrap().version;
    let scaled = service("api").network(front).replicas(2).build();
    assert!(updated(&harness, api, seen, scaled).is_ok());
}

#[test]
fn a_rollback_without_a_previous_spec_is_refused() {
    let (harness, web) = harness();
    let refused =
        rollback(&harness.state, harness.state.service(web).unwrap(), GoBack::default(), harness.now)
            .unwrap_err();
    assert_eq!(
        refused.to_string(),
        "service `web` has no previous spec to roll back to: see `shoal service history`"
    );
}

#[test]
fn a_budget_that_would_hold_up_every_update_is_refused_with_the_reason() {
    let (harness, _) = harness();
    let ask = |db: ServiceBuilder| create(&harness.state, NEW, db.build(), harness.now).map(|_| ());
    let db = |min, order| service("db").replicas(3).min_available(min).order(order);
    let (stop_first, start_first) = (RolloutOrder::StopFirst, RolloutOrder::StartFirst);
    assert!(matches!(ask(db("3", stop_first)), Err(ServiceError::NothingToSpare { .. })));
    assert_eq!(ask(db("3", start_first)), Ok(()));
    let refused = ask(db("3", start_first).volume("data")).unwrap_err().to_string();
    assert!(refused.contains("volume data, even with start-first"), "{refused}");
    assert_eq!(ask(db("2", start_first).volume("data")), Ok(()));
}
