//! The addresses that tasks get with their node.

use super::{harness, per_node, said};
use crate::testing::{network_in, node, service};
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn a_task_gets_an_address_in_each_of_its_networks_in_their_order() {
    let mut harness = harness([node(1)]);
    let back = harness.add_network(network_in("back", "10.2.0.0/24"));
    let front = harness.add_network(network_in("front", "10.1.0.0/24"));
    let web = harness.create(service("web").network(front).network(back));
    harness.pass();
    let task = harness.live(web)[0].clone();
    let addresses: Vec<_> = task.addresses.iter().map(|it| (it.network, it.number)).collect();
    assert_eq!(addresses, [(front, 3), (back, 3)]);
}

#[test]
fn when_there_is_no_address_left_that_is_what_is_said_with_numbers() {
    let mut harness = harness([node(1)]);
    let tiny = harness.add_network(network_in("tiny", "10.2.0.0/29"));
    let web = harness.create(service("web").replicas(5).network(tiny));
    harness.settle();
    assert!(
        said(&harness, "web")
            .starts_with("network tiny has no free address (5 of 5 used): create a larger one"),
        "{}",
        said(&harness, "web")
    );
    assert_eq!(per_node(&harness, web), BTreeMap::from([(1, 3)]));
    harness.scale(web, 3);
    harness.settle();
    assert_eq!(harness.state.held_in(tiny).count(), 5);
}

#[test]
fn the_last_address_goes_to_a_node_that_takes_part_already() {
    // Of the five addresses two are for routers and one is virtual, once both nodes take part.
    let mut harness = harness([node(1)]);
    let tiny = harness.add_network(network_in("tiny", "10.2.0.0/29"));
    let web = harness.create(service("web").replicas(2).network(tiny));
    harness.settle();
    harness.add(node(2));
    harness.scale(web, 3);
    harness.settle();
    assert_eq!(per_node(&harness, web), BTreeMap::from([(1, 3)]), "the second node would need two");
}

#[test]
fn a_node_that_would_have_to_be_taken_in_does_not_fit_if_one_address_is_left() {
    let mut harness = harness([node(1), node(2)]);
    let tiny = harness.add_network(network_in("tiny", "10.2.0.0/29"));
    let at = |n: u32| format!("node.hostname==node-{n}");
    harness.create(service("web").replicas(2).constraint(&at(1)).dnsrr().network(tiny));
    harness.create(service("db").constraint(&at(1)).dnsrr().network(tiny));
    harness.settle();
    harness.create(service("other").constraint(&at(2)).dnsrr().network(tiny));
    harness.settle();
    assert_eq!(
        said(&harness, "other"),
        "no suitable node (0 of 2 nodes: 1 lacks node.hostname==node-2; 1 has no address in network tiny, which has only 1 free address left)"
    );
}

#[test]
fn a_task_that_replaces_another_does_not_get_its_address_at_once() {
    let mut harness = harness([node(1)]);
    let front = harness.add_network(network_in("front", "10.1.0.0/24"));
    let web = harness.create(service("web").network(front));
    harness.settle();
    let mut seen = BTreeSet::new();
    for _ in 0..3 {
        assert!(seen.insert(harness.live(web)[0].addresses[0].number));
        harness.fail_one(web);
        harness.settle();
    }
}
