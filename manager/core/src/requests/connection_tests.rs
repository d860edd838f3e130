//! Single tasks that are connected and disconnected.

use super::*;
use crate::{
    networks::Tables,
    state::IpamOwner,
    testing::{TestHarness, network_in, network_spec, node, service},
};
use proto::model::{Macvlan, MacvlanMode, NetworkId, NetworkKind, NetworkSpec, ServiceId};
use std::sync::Arc;

fn attachable(name: &str, subnet: &str) -> NetworkSpec {
    NetworkSpec { attachable: true, ..network_in(name, subnet) }
}

/// A cluster with a service that is in no network, and an attachable one.
fn harness() -> (TestHarness, ServiceId, NetworkId) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let back = harness.add_network(attachable("back", "10.9.0.0/24"));
    let web = harness.create(service("web"));
    harness.settle();
    (harness, web, back)
}

fn task(harness: &TestHarness, service: ServiceId) -> Arc<Task> {
    harness.live(service)[0].clone()
}

fn connecting(
    harness: &TestHarness,
    service: ServiceId,
    network: NetworkId,
) -> Result<Transaction, ConnectionError> {
    let network = harness.state.network(network).unwrap();
    connect(&harness.state, &task(harness, service), network, BTreeSet::from(["www".parse().unwrap()]))
}

fn disconnecting(
    harness: &TestHarness,
    service: ServiceId,
    network: NetworkId,
    force: bool,
) -> Result<Transaction, ConnectionError> {
    disconnect(&task(harness, service), harness.state.network(network).unwrap(), force)
}

fn held_by_tasks(harness: &TestHarness, network: NetworkId) -> usize {
    harness.state.held_in(network).filter(|(_, holder)| matches!(holder, IpamOwner::Task(_))).count()
}

#[test]
fn a_task_that_is_connected_has_an_address_until_its_node_has_disconnected_it() {
    let (mut harness, web, back) = harness();
    harness.apply(&connecting(&harness, web, back).unwrap());
    let connected = task(&harness, web);
    assert_eq!((connected.addresses.len(), held_by_tasks(&harness, back)), (1, 1));
    assert!(harness.state.network(back).unwrap().nodes.contains_key(&connected.node.unwrap()));
    harness.settle();
    let carried_out = task(&harness, web);
    assert_eq!((carried_out.id, carried_out.status.connections_version), (connected.id, connected.version));

    harness.apply(&disconnecting(&harness, web, back, false).unwrap());
    assert_eq!(held_by_tasks(&harness, back), 1, "its node has not done so yet");
    let again = disconnecting(&harness, web, back, false);
    assert!(matches!(again, Err(ConnectionError::Leaving { .. })), "{again:?}");
    harness.settle();
    let left = task(&harness, web);
    assert_eq!((left.addresses.len(), left.connections.len(), left.id), (0, 0, connected.id));
    assert_eq!(harness.state.held_in(back).count(), 0, "the node has left as well");
}

#[test]
fn a_late_report_does_not_free_an_address_that_is_still_in_use() {
    let (mut harness, web, back) = harness();
    harness.apply(&connecting(&harness, web, back).unwrap());
    harness.settle();
    let before = task(&harness, web).status.clone();
    harness.apply(&disconnecting(&harness, web, back, false).unwrap());
    let id = task(&harness, web).id;
    harness.change(Change::ReportStatus { task: id, status: before });
    assert_eq!(held_by_tasks(&harness, back), 1);
}

#[test]
fn what_a_connected_task_holds_goes_with_it() {
    let (mut harness, web, back) = harness();
    harness.apply(&connecting(&harness, web, back).unwrap());
    harness.settle();
    harness.remove(web);
    harness.settle();
    assert_eq!(harness.state.held_in(back).count(), 0);
}

#[test]
fn a_forced_disconnection_frees_the_address_of_a_task_whose_node_is_silent() {
    let (mut harness, web, back) = harness();
    harness.apply(&connecting(&harness, web, back).unwrap());
    harness.apply(&disconnecting(&harness, web, back, false).unwrap());
    harness.apply(&disconnecting(&harness, web, back, true).unwrap());
    assert_eq!(held_by_tasks(&harness, back), 0);
    harness.settle();
    assert_eq!(*task(&harness, web).connections, vec![], "its node has left all the same");
}

#[test]
fn its_service_is_told_to_the_network_without_its_name() {
    let (mut harness, web, back) = harness();
    harness.apply(&connecting(&harness, web, back).unwrap());
    harness.settle();
    let (node, task) = (task(&harness, web).node.unwrap(), task(&harness, web));
    let by_hand = |harness: &TestHarness| {
        let tables = harness.tables();
        let told: Vec<_> = tables.of_node(node).map(|(_, table)| table.in_full(node)).collect();
        let services = told.into_iter().flat_map(|update| update.put_services);
        services.flat_map(|service| service.by_hand).collect::<Vec<_>>()
    };
    assert_eq!(by_hand(&harness), [(task.id, BTreeSet::from(["www".parse().unwrap()]))]);
    harness.apply(&disconnecting(&harness, web, back, false).unwrap());
    assert_eq!(by_hand(&harness), [], "nobody is to find it any more");
}

#[test]
fn what_can_not_be_connected_is_refused_with_what_would_be_right() {
    let (mut harness, web, back) = harness();
    let said = |harness: &TestHarness, network| connecting(harness, web, network).unwrap_err().to_string();
    let closed = harness.add_network(network_spec("closed"));
    let ingress = crate::networks::ingress(&harness.state).unwrap().id;
    let tiny = harness.add_network(attachable("tiny", "10.8.0.0/29"));
    assert!(said(&harness, closed).contains("create the network with --attachable"));
    assert!(said(&harness, ingress).contains("publish a port instead"));
    let full = harness.create(service("full").replicas(3).network(tiny));
    harness.settle();
    assert!(
        said(&harness, tiny).starts_with("network tiny has no free address (5 of 5 used)"),
        "{}",
        said(&harness, tiny)
    );
    let by_service = disconnecting(&harness, full, tiny, false).unwrap_err().to_string();
    assert!(by_service.contains("disconnect the service `full`"), "{by_service}");
    let not_in = disconnecting(&harness, web, back, true).unwrap_err().to_string();
    assert!(not_in.ends_with("is not connected to network `back`"), "{not_in}");
    harness.apply(&connecting(&harness, web, back).unwrap());
    assert!(said(&harness, back).ends_with("is already connected to network `back`"));
    harness.report(&task(&harness, web), TaskState::Failed);
    let ended = connecting(&harness, web, closed);
    assert!(matches!(ended, Err(ConnectionError::NotAttachable(_))), "{ended:?}");
}

#[test]
fn a_network_on_a_link_of_the_nodes_is_for_services_only() {
    let (mut harness, web, _) = harness();
    let macvlan = Macvlan { parent: "eth1".parse().unwrap(), mode: MacvlanMode::Bridge };
    let spec = NetworkSpec { kind: NetworkKind::Macvlan(macvlan), ..attachable("lan", "192.0.2.0/24") };
    let lan = harness.add_network(spec);
    assert_eq!(connecting(&harness, web, lan), Err(ConnectionError::OnLink("lan".into())));
}

#[test]
fn the_node_of_a_connected_task_takes_part_in_a_bridge_network_until_it_has_disconnected_it() {
    let (mut harness, web, _) = harness();
    let spec = NetworkSpec { kind: NetworkKind::Bridge, ..attachable("local", "10.8.0.0/24") };
    let local = harness.add_network(spec);
    let node = task(&harness, web).node.unwrap();
    let mut tables = Tables::default();
    let mut takes_part = |harness: &TestHarness| {
        tables = tables.next(&harness.state);
        tables.of_node(node).any(|(id, _)| id == local)
    };
    assert!(!takes_part(&harness));
    harness.apply(&connecting(&harness, web, local).unwrap());
    assert!(takes_part(&harness));
    harness.apply(&disconnecting(&harness, web, local, false).unwrap());
    assert!(takes_part(&harness), "its node has not done so yet");
    harness.settle();
    assert!(!takes_part(&harness));
}
