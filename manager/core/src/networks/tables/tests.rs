//! What is in the tables, what is shared with those before, and whom that concerns.

use super::*;
use crate::{
    state::Change,
    testing::{TestHarness, macvlan_in, network_spec, node, service},
};
use proto::model::{
    Autoscaling, EndpointsUpdate, NetworkEndpoint, NetworkKind, NetworkSpec, NodeLease, NodeState, ServiceId,
};
use std::ops::Index;

impl<K: Ord + Clone, V: Clone> Index<&K> for Map<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).unwrap()
    }
}

/// A cluster of two nodes whose service is in a network, and its tables.
fn harness() -> (TestHarness, NetworkId, ServiceId, Tables) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.add(node(2));
    let front = harness.add_network(network_spec("front"));
    let web = harness.create(service("web").replicas(2).network(front));
    harness.settle();
    let tables = Tables::default().next(&harness.state);
    (harness, front, web, tables)
}

fn serving(tables: &Tables, network: NetworkId, service: ServiceId) -> Vec<bool> {
    tables.networks[&network].services[&service].endpoints.values().map(NetworkEndpoint::serves).collect()
}

#[test]
fn a_service_that_leaves_a_network_is_known_there_until_its_last_task_there_has_ended() {
    let (mut harness, front, web, tables) = harness();
    harness.update(web, |spec| spec.task.attachments.clear());
    harness.pass();
    let tables = tables.next(&harness.state);
    assert_eq!(tables.networks[&front].services[&web].endpoints.len(), 2);
    harness.settle();
    assert!(tables.next(&harness.state).networks.is_empty());
}

#[test]
fn a_table_has_the_nodes_that_take_part_and_where_the_services_tasks_are() {
    let (harness, front, web, tables) = harness();
    let table = &tables.networks[&front];
    let numbers: Vec<u32> = table.peers.values().map(|peer| peer.lease.number).collect();
    assert_eq!(numbers, [2, 16]);
    let entry = &table.services[&web];
    assert_eq!((entry.vip, entry.ports.len()), (Some(254), 0));
    for task in harness.live(web) {
        let found = &entry.endpoints[&task.id];
        assert_eq!((Some(found.node), found.number), (task.node, task.addresses[0].number));
        assert!(found.serves());
    }
}

#[test]
fn tasks_that_do_not_run_and_those_of_a_node_that_is_down_do_not_serve() {
    let (mut harness, front, web, tables) = harness();
    assert_eq!(serving(&tables, front, web), [true, true]);
    let id = harness.live(web)[0].node.unwrap();
    harness.edit_node(id, |node| node.status.state = NodeState::Down);
    let tables = tables.next(&harness.state);
    assert_eq!(serving(&tables, front, web).into_iter().filter(|it| *it).count(), 1);
    harness.create(service("db").image("missing").network(front));
    harness.pass();
    let db = harness.state.service_named(&"db".parse().unwrap()).unwrap().id;
    assert_eq!(serving(&tables.next(&harness.state), front, db), [false]);
}

#[test]
fn what_is_the_same_is_shared_with_the_tables_before() {
    let (mut harness, front, _, tables) = harness();
    let back = harness.add_network(network_spec("back"));
    harness.create(service("db").network(back));
    harness.settle();
    let next = tables.next(&harness.state);
    assert!(Arc::ptr_eq(&tables.networks[&front], &next.networks[&front]));
    let nodes: BTreeSet<NodeId> = harness.state.network(back).unwrap().nodes.keys().copied().collect();
    assert_eq!(next.concerned(&tables), nodes);
    assert_eq!(next.concerned(&next), BTreeSet::new());
}

#[test]
fn a_network_that_is_removed_before_its_nodes_have_left_it_is_taken_from_them() {
    let mut harness = TestHarness::new();
    let id = harness.add(node(1));
    let front = harness.add_network(network_spec("front"));
    let lease = Some(NodeLease { number: 2, blocks: [0].into() });
    harness.change(Change::SetNodeLease { network: front, node: id, lease });
    let tables = Tables::default().next(&harness.state);
    assert_eq!(tables.of_node(id).count(), 1);
    harness.change(Change::DeleteNetwork(front));
    let next = tables.next(&harness.state);
    assert_eq!((next.of_node(id).count(), next.concerned(&tables)), (0, BTreeSet::from([id])));
}

#[test]
fn a_node_outside_of_every_network_knows_of_none() {
    let (mut harness, ..) = harness();
    let third = harness.add(node(3));
    harness.settle();
    assert_eq!(Tables::default().next(&harness.state).of_node(third).count(), 0);
}

#[test]
fn a_host_mode_port_stays_filtered_until_its_task_has_stopped() {
    for change in ["remove", "unpublish", "loopback"] {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        harness.settle();
        let db = harness.create(service("db").host_port(5432));
        harness.update(db, |spec| spec.ports[0].target = 5432.try_into().unwrap());
        harness.settle();
        let filtered = |harness: &TestHarness| {
            let tables = Tables::default().next(&harness.state);
            let entries = tables.of_node(node).filter_map(|(_, table)| table.services.get(&db));
            entries.flat_map(|it| &it.ports).filter(|it| it.is_filtered).count()
        };
        assert_eq!(filtered(&harness), 1);
        match change {
            "remove" => harness.remove(db),
            "unpublish" => harness.update(db, |spec| spec.ports.clear()),
            _ => harness.update(db, |spec| spec.ports[0].host_ip = "127.0.0.1".parse().ok()),
        }
        harness.pass();
        assert_eq!(filtered(&harness), 1, "{change}");
        harness.settle();
        assert_eq!(filtered(&harness), 0);
    }
}

#[test]
fn every_network_of_a_service_tells_its_ports_so_that_names_can() {
    let mut harness = TestHarness::new();
    let ids = [1, 2].map(|n| harness.add(node(n)));
    let front = harness.add_network(network_spec("front"));
    let web = harness.create(service("web").network(front).host_port(81).ingress_port(80));
    harness.settle();
    let tables = Tables::default().next(&harness.state);
    let (told, published) = (&tables.networks[&front].services[&web].ports, &harness.service(web).spec.ports);
    assert_eq!((told, told.len()), (published, 2));
    let (_, ingress) = tables.of_node(ids[0]).find(|(id, _)| *id != front).unwrap();
    assert_eq!(ingress.services[&web].ports.iter().map(|it| it.target.get()).collect::<Vec<_>>(), [80]);
}

#[test]
fn the_ingress_network_has_the_ports_that_are_published_there() {
    let mut harness = TestHarness::new();
    let ids = [1, 2].map(|n| harness.add(node(n)));
    let web = harness.create(service("web").ingress_port(80).chosen_port(81));
    harness.settle();
    let tables = Tables::default().next(&harness.state);
    for id in ids {
        let (_, table) = tables.of_node(id).next().unwrap();
        let published = table.services[&web].ports.iter().filter_map(|port| port.published);
        assert_eq!(published.map(u16::from).collect::<Vec<_>>(), [80, 30_000]);
        assert_eq!((table.peers.size(), table.services[&web].endpoints.len()), (2, 1));
    }
}

#[test]
fn in_a_network_on_the_nodes_link_tasks_have_numbers_and_nodes_hold_nothing() {
    let mut harness = TestHarness::new();
    let ids = [1, 2].map(|n| harness.add(node(n).data_path(&format!("192.0.2.{}", n + 1))));
    let lan = harness.add_network(macvlan_in("lan", "192.0.2.0/29"));
    // Of 8 addresses two have a meaning, one is the gateway's and two are the nodes' own.
    let web = harness.create(service("web").replicas(4).network(lan));
    harness.settle();
    let mut numbers: Vec<u32> =
        harness.live(web).iter().flat_map(|task| &task.addresses).map(|it| it.number).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, [4, 5, 6]);
    assert!(harness.state.network(lan).unwrap().nodes.is_empty());
    assert!(harness.service(web).vips.is_empty(), "the name is answered with the tasks' own addresses");
    let tables = Tables::default().next(&harness.state);
    for id in ids {
        let (_, table) = tables.of_node(id).next().unwrap();
        let told = table.in_full(id);
        assert_eq!(told.put_peers.iter().map(|peer| peer.node).collect::<Vec<_>>(), [id]);
        assert_eq!(told.put_services[0].endpoints.len(), 3, "the names of all");
    }
    harness.remove(web);
    harness.settle();
    assert!(tables.next(&harness.state).of_nodes.is_empty());
    assert_eq!(harness.state.held_in(lan).count(), 0);
}

#[test]
fn of_a_network_that_each_node_has_for_itself_a_node_knows_its_own_tasks_only() {
    let mut harness = TestHarness::new();
    let ids = [1, 2].map(|n| harness.add(node(n)));
    let spec = NetworkSpec { kind: NetworkKind::Bridge, ..network_spec("local") };
    let local = harness.add_network(spec);
    let web = harness.create(service("web").replicas(2).network(local));
    harness.settle();
    assert_eq!(harness.service(web).vips.len(), 1);
    let tables = Tables::default().next(&harness.state);
    for id in ids {
        let (_, table) = tables.of_node(id).next().unwrap();
        let told = table.in_full(id);
        assert_eq!((told.put_peers.len(), told.put_peers[0].lease.number), (1, 1));
        let nodes: Vec<NodeId> = told.put_services[0].endpoints.values().map(|it| it.node).collect();
        assert_eq!(nodes, [id]);
        assert_eq!(table.since(table, id).put_services.len(), 0);
    }
}

#[test]
fn in_a_network_of_each_node_for_itself_connections_are_held_until_a_task_serves_anywhere() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let front = harness.add_network(network_spec("front"));
    let local = harness.add_network(NetworkSpec { kind: NetworkKind::Bridge, ..network_spec("local") });
    harness.create(service("client").network(front).network(local));
    let web = harness.create(service("web").network(front).network(local).idle(60));
    let decide = |harness: &mut TestHarness, replicas| {
        let autoscaling = Autoscaling { replicas, at: harness.now, reason: String::new() };
        harness.change(Change::SetAutoscaling { service: web, autoscaling });
        harness.pass();
    };
    let held = |harness: &TestHarness| [front, local].map(|id| harness.tables().networks[&id].holds(web));
    harness.settle();
    assert_eq!(held(&harness), [true, false]);
    decide(&mut harness, 0);
    assert_eq!(held(&harness), [true, true], "its last task gets none any more");
    assert_eq!(harness.tables().draining().len(), 1);
    harness.settle();
    assert_eq!(held(&harness), [true, true]);
    decide(&mut harness, 1);
    assert_eq!(held(&harness), [true, true], "its first task does not serve yet");
    harness.settle();
    assert_eq!(held(&harness), [true, false]);
}

#[test]
fn of_a_service_that_is_known_only_the_tasks_are_told_that_are_news() {
    let (mut harness, front, web, tables) = harness();
    let ended = harness.live(web)[0].clone();
    harness.report(&ended, proto::model::TaskState::Failed);
    let next = tables.next(&harness.state);
    let update = next.networks[&front].since(&tables.networks[&front], ended.node.unwrap());
    let gone = EndpointsUpdate { service: web, put: Default::default(), remove: vec![ended.id] };
    assert_eq!((update.change_services, update.put_services), (vec![gone], vec![]));
}

#[test]
fn nodes_receive_the_expanded_host_names_of_tasks() {
    let (mut harness, front, web, tables) = harness();
    let mut spec = service("mq").replicas(2).constraint("node.hostname==node-2").network(front).build();
    spec.task.container.hostname = Some("rabbit{{.Task.Slot}}.{{.Node.Hostname}}".into());
    let mq = harness.create(service("mq").network(front));
    harness.update(mq, |it| *it = spec);
    harness.settle();
    let tables = tables.next(&harness.state);
    let hostnames = |id: ServiceId| {
        let endpoints = tables.networks[&front].services[&id].endpoints.values();
        let mut names: Vec<String> = endpoints.filter_map(|endpoint| endpoint.hostname.clone()).collect();
        names.sort();
        names
    };
    assert_eq!(hostnames(mq), ["rabbit1.node-2", "rabbit2.node-2"]);
    assert!(hostnames(web).is_empty(), "nodes derive the default");
}
