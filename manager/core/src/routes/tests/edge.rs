//! The edge service, the placement of its proxies, and their backends.

use super::{assert_rejected, harness, serve_registry};
use crate::{
    networks,
    reconcile::Reconciler,
    requests::service::{Control, ServiceError, check_not_edge, create},
    routes::{list, replace_proxy},
    state::{Change, derived::edge_service::edge_service},
    testing::{TestHarness, node, route, service},
    updater::GoBack,
};
use proto::{
    model::{
        IdSource, NetworkService, NodeDescription, NodeId, RouteTls, ServiceId, ServiceSpec, TaskId,
        TaskState,
    },
    wire,
};
use std::collections::BTreeSet;

const FIRST: NodeId = NodeId::from_bits(1);

struct FixedIds;

impl IdSource for FixedIds {
    fn next_bits(&mut self) -> u128 {
        u128::MAX / 3
    }
}

/// Returns a converged cluster of a manager and a worker with a routed service.
fn routed() -> (TestHarness, ServiceId) {
    let mut harness = harness();
    harness.add(node(2).label("zone", "front"));
    let web = harness.create(service("web").replicas(2).route("shop.test", 8000));
    harness.settle();
    (harness, web)
}

/// Returns the numbers of the nodes on which a service's tasks run.
fn nodes_of(harness: &TestHarness, service: ServiceId) -> Vec<u128> {
    let running = harness.live(service).into_iter().filter(|task| task.status.state == TaskState::Running);
    let nodes: BTreeSet<u128> = running.filter_map(|task| Some(task.node?.bits())).collect();
    nodes.into_iter().collect()
}

fn task_ids(harness: &TestHarness, service: ServiceId) -> Vec<TaskId> {
    harness.live(service).iter().map(|task| task.id).collect()
}

/// Converges, and checks that a proxy runs at every step.
fn settle_without_a_gap(harness: &mut TestHarness) {
    for _ in 0..20 {
        harness.pass();
        assert!(!nodes_of(harness, harness.edge()).is_empty());
        harness.agents_obey();
    }
    harness.settle();
}

fn ingress_entry(harness: &TestHarness, service: ServiceId) -> NetworkService {
    let (ingress, tables) = (networks::ingress(&harness.state).unwrap().id, harness.tables());
    let (_, table) = tables.of_node(FIRST).find(|(id, _)| *id == ingress).unwrap();
    table.in_full(FIRST).put_services.into_iter().find(|entry| entry.id == service).unwrap()
}

#[test]
fn the_proxies_run_on_the_managers_exactly_while_there_are_sites() {
    let (mut harness, web) = routed();
    assert_eq!(nodes_of(&harness, harness.edge()), [1]);
    let listed = list(&harness.state, None, harness.now);
    assert_eq!((listed.proxies_running, listed.proxies_desired, listed.routes[0].ready_tasks), (1, 1, 2));
    harness.remove(web);
    harness.settle();
    assert!(edge_service(&harness.state).is_none());
    serve_registry(&mut harness, "images.test", RouteTls::Auto);
    harness.settle();
    assert_eq!(nodes_of(&harness, harness.edge()), [1]);
}

#[test]
fn other_constraints_move_the_proxies_without_a_gap() {
    let (mut harness, _) = routed();
    harness.edit_cluster(|it| it.spec.edge.constraints = vec!["node.labels.zone==front".parse().unwrap()]);
    settle_without_a_gap(&mut harness);
    assert_eq!(nodes_of(&harness, harness.edge()), [2]);
}

#[test]
fn a_drained_node_keeps_its_proxy_until_another_node_serves() {
    let (mut harness, _) = routed();
    let mut leader = Reconciler::default();
    harness.drain(FIRST);
    harness.come_to_rest(&mut leader);
    assert_eq!(nodes_of(&harness, harness.edge()), [1]);
    harness.add(node(3).manager());
    harness.come_to_rest(&mut leader);
    assert_eq!(nodes_of(&harness, harness.edge()), [3]);
}

#[test]
fn proxies_ignore_taints() {
    let mut harness = harness();
    harness.taint(FIRST, &["dedicated=control:NoExecute"]);
    harness.create(service("web").route("shop.test", 8000));
    harness.settle();
    assert_eq!(nodes_of(&harness, harness.edge()), [1]);
}

#[test]
fn a_node_that_registers_with_another_binary_gets_a_new_proxy() {
    let (mut harness, _) = routed();
    let old = task_ids(&harness, harness.edge());
    let same = harness.state.node(FIRST).unwrap().description.clone().unwrap();
    let newer = NodeDescription { version: "99.0.0".into(), ..same.clone() };
    harness.now = harness.now + std::time::Duration::from_secs(1);
    let change = |node, description: &NodeDescription| -> Option<Change> {
        replace_proxy(&harness.state, node, description, harness.now, &mut FixedIds)
    };
    assert_eq!((change(FIRST, &same), change(NodeId::from_bits(2), &newer)), (None, None));
    let replacement = change(FIRST, &newer).unwrap();
    harness.change(replacement);
    settle_without_a_gap(&mut harness);
    let new = task_ids(&harness, harness.edge());
    assert!(new.len() == 1 && new != old, "{new:?}");
}

#[test]
fn users_can_only_force_an_update_of_the_edge_service() {
    let (mut harness, web) = routed();
    let (edge, old) = (harness.edge(), task_ids(&harness, harness.edge()));
    let spec = harness.service(edge).spec.clone();
    assert_eq!(ServiceSpec::try_from(wire::ServiceSpec::from(&*spec)).as_ref(), Ok(&*spec));
    assert_eq!(harness.try_update(edge, |spec| spec.task.edge = false), Err(ServiceError::EdgeService));
    assert_eq!(harness.try_update(web, |spec| spec.task.edge = true), Err(ServiceError::EdgeTask));
    let copy = ServiceSpec { name: "copy".parse().unwrap(), ..ServiceSpec::clone(&spec) };
    assert_eq!(
        create(&harness.state, ServiceId::from_bits(99), copy, harness.now),
        Err(ServiceError::EdgeTask)
    );
    assert_eq!(check_not_edge(&harness.service(edge)), Err(ServiceError::EdgeService));
    assert_rejected(&harness, service("shoal-edge"), "already in use");

    harness.update(edge, |spec| spec.task.force_update += 1);
    let protected = Err(ServiceError::EdgeService.to_string());
    assert_eq!(harness.control(edge, Control::Pause), protected);
    assert_eq!(harness.go_back(edge, GoBack::default()), protected);
    settle_without_a_gap(&mut harness);
    assert_ne!(task_ids(&harness, edge), old);
}

#[test]
fn the_ingress_table_marks_the_proxies_and_their_backends() {
    let (mut harness, web) = routed();
    let versions =
        |entry: &NetworkService| entry.endpoints.values().map(|it| it.task_version).collect::<Vec<_>>();
    let (entry, proxies) = (ingress_entry(&harness, web), ingress_entry(&harness, harness.edge()));
    assert_eq!((entry.edge, entry.ports.len(), &entry.route_ports), (false, 0, &BTreeSet::from([8000])));
    assert_eq!(versions(&entry), [Some(1), Some(1)]);
    assert_eq!((proxies.edge, proxies.ports.len(), versions(&proxies)), (true, 2, vec![None]));

    let tasks = task_ids(&harness, web);
    harness.update(web, |spec| spec.routes.push(route("shop.test/api", 9000)));
    harness.settle();
    assert_eq!(task_ids(&harness, web), tasks);
    assert_eq!(ingress_entry(&harness, web).route_ports, BTreeSet::from([8000, 9000]));

    harness.update_image(web, "app:2");
    assert_eq!(versions(&ingress_entry(&harness, web)), [Some(1), Some(1)]);
    harness.update(web, |spec| spec.routes = vec![route("shop.test", 7000)]);
    assert_eq!(
        versions(&ingress_entry(&harness, web)),
        [None, None],
        "old tasks do not listen on the new port"
    );
}
