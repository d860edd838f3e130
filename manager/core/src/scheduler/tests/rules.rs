//! Affinities, bounds per label, preferred nodes, taints that are only discouraging, and strategies.

use super::{GIB, harness, per_node, placed, said};
use crate::testing::{NodeBuilder, node, service};
use proto::model::{NodeId, PlacementStrategy, RolloutOrder};
use std::{collections::BTreeMap, time::Duration};

/// Six nodes, two in each of three racks.
fn racks() -> impl Iterator<Item = NodeBuilder> {
    (1..=6).map(|n| node(n).label("rack", ["a", "b", "c"][(n as usize - 1) / 2]))
}

fn at(n: u32) -> String {
    format!("node.hostname==node-{n}")
}

#[test]
fn tasks_go_to_the_nodes_of_those_that_they_are_to_be_near() {
    let mut harness = harness(racks());
    placed(&mut harness, service("db").constraint(&at(3)).label("tier", "data"));
    assert_eq!(
        placed(&mut harness, service("web").replicas(3).affinity("service==db")),
        BTreeMap::from([(3, 3)])
    );
    let by_label = "service.labels.tier==data,within=node.labels.rack";
    assert_eq!(
        placed(&mut harness, service("api").replicas(4).affinity(by_label)),
        BTreeMap::from([(3, 2), (4, 2)])
    );
    assert_eq!(placed(&mut harness, service("lost").affinity("service==nobody")), BTreeMap::new());
    assert_eq!(said(&harness, "lost"), "no suitable node (0 of 6 nodes: 6 lack a task of service==nobody)");
}

#[test]
fn nobody_goes_to_tasks_that_are_about_to_go() {
    let mut harness = harness(racks());
    let db = harness.create(service("db").label("tier", "data"));
    harness.pass();
    harness.remove(db);
    assert_eq!(placed(&mut harness, service("web").affinity("service.labels.tier==data")), BTreeMap::new());
}

#[test]
fn tasks_that_are_to_be_together_go_where_the_first_one_went() {
    let mut harness = harness(racks());
    let together = "service==web,within=node.labels.rack";
    let web = harness.create(service("web").replicas(4).affinity(together));
    harness.pass();
    assert_eq!(per_node(&harness, web), BTreeMap::from([(1, 2), (2, 2)]));
    // A rack that does not say its name is none.
    let mut unnamed = super::harness((1..=2).map(node));
    assert_eq!(placed(&mut unnamed, service("web").affinity(together)), BTreeMap::new());
}

#[test]
fn anti_affinity_holds_both_ways() {
    let mut harness = harness(racks());
    let apart = "service==batch,within=node.labels.rack";
    assert_eq!(placed(&mut harness, service("db").anti_affinity(apart)), BTreeMap::from([(1, 1)]));
    assert_eq!(
        placed(&mut harness, service("batch").replicas(4)),
        BTreeMap::from([(3, 1), (4, 1), (5, 1), (6, 1)])
    );
    assert_eq!(placed(&mut harness, service("batch-2").constraint(&at(1))), BTreeMap::from([(1, 1)]));
    let db = harness.state.service_named(&"db".parse().unwrap()).unwrap().id;
    harness.scale(db, 3);
    harness.pass();
    assert_eq!(per_node(&harness, db), BTreeMap::from([(1, 1), (2, 2)]));
    let late = service("late").label("kind", "batch").constraint(&at(6));
    placed(&mut harness, service("quiet").anti_affinity("service.labels.kind==batch").constraint(&at(6)));
    placed(&mut harness, late);
    assert_eq!(
        said(&harness, "late"),
        "no suitable node (0 of 6 nodes: 5 lack node.hostname==node-6; 1 has a task of service quiet, whose \
         --anti-affinity excludes this service)"
    );
}

#[test]
fn no_label_value_has_more_tasks_than_are_allowed() {
    let mut harness = harness(racks());
    let counts = placed(&mut harness, service("web").replicas(9).max_per("node.labels.rack=2"));
    assert_eq!(counts, (1..=6).map(|n| (n, 1)).collect::<BTreeMap<_, _>>());
    assert_eq!(
        said(&harness, "web"),
        "no suitable node (0 of 6 nodes: 6 have the maximum replicas per node.labels.rack, 2)"
    );
}

#[test]
fn an_update_that_finds_no_place_beside_the_old_tasks_names_the_way_out() {
    let mut harness = harness((1..=2).map(node));
    let web = service("web").replicas(2).anti_affinity("service==web").order(RolloutOrder::StartFirst);
    let web = harness.create(web);
    harness.settle();
    harness.update_image(web, "app:2");
    harness.run_for(Duration::from_secs(1));
    assert_eq!(
        said(&harness, "web"),
        "no suitable node (0 of 2 nodes: 2 have a task of service==web, excluded by anti-affinity (updates need no \
         spare capacity with --update-order stop-first))"
    );
}

#[test]
fn a_soft_rule_gives_way_only_when_nothing_else_fits_and_the_lightest_first() {
    let sized = |n, disk: &str, size| node(n).label("disk", disk).resources(4, size * GIB);
    let mut harness = harness([sized(1, "hdd", 9), sized(2, "ssd", 2), sized(3, "nvme", 1)]);
    let web = service("web").memory(GIB).affinity("node.labels.disk==nvme,weight=9");
    let web = harness.create(web.anti_affinity("node.labels.disk==hdd,weight=5").replicas(0));
    let mut order = Vec::new();
    for replicas in 1..=5 {
        harness.scale(web, replicas);
        harness.pass();
        order.push(per_node(&harness, web));
    }
    let expected: [&[(u128, usize)]; 5] = [
        &[(3, 1)],
        &[(2, 1), (3, 1)],
        &[(2, 2), (3, 1)],
        &[(1, 1), (2, 2), (3, 1)],
        &[(1, 2), (2, 2), (3, 1)],
    ];
    assert_eq!(order, expected.map(|counts| counts.iter().copied().collect::<BTreeMap<_, _>>()));
}

#[test]
fn a_node_that_is_only_discouraging_is_taken_last() {
    let mut harness = harness((1..=2).map(|n| node(n).resources(4, 2 * GIB)));
    harness.taint(NodeId::from_bits(1), &["old:PreferNoSchedule"]);
    let web = service("web").memory(GIB).replicas(3);
    assert_eq!(placed(&mut harness, web), BTreeMap::from([(1, 1), (2, 2)]));
    assert_eq!(placed(&mut harness, service("any").toleration("old")), BTreeMap::from([(1, 1)]));
}

#[test]
fn a_tainted_node_says_by_what() {
    let mut harness = harness((1..=2).map(node));
    harness.taint(NodeId::from_bits(1), &["gpu=yes:NoSchedule"]);
    harness.taint(NodeId::from_bits(2), &["broken:NoExecute"]);
    // It would have to leave again.
    placed(&mut harness, service("web").toleration("broken:NoExecute,seconds=60"));
    let both = "tainted broken:NoExecute or gpu=yes:NoSchedule (see --toleration)";
    assert_eq!(said(&harness, "web"), format!("no suitable node (0 of 2 nodes: 2 {both})"));
    assert_eq!(
        placed(&mut harness, service("all").replicas(2).toleration("*")),
        BTreeMap::from([(1, 1), (2, 1)])
    );
}

#[test]
fn bin_packing_fills_one_node_after_the_other() {
    let nodes = || (1..=3).map(|n| node(n).resources(4, 3 * GIB));
    let mut one = harness(nodes());
    placed(&mut one, service("db").constraint(&at(2)).memory(GIB));
    let web = || service("web").memory(GIB);
    assert_eq!(
        placed(&mut one, web().replicas(4).strategy(PlacementStrategy::BinPack)),
        BTreeMap::from([(1, 2), (2, 2)])
    );

    let mut all = harness(nodes());
    all.edit_cluster(|cluster| cluster.spec.strategy = PlacementStrategy::BinPack);
    assert_eq!(placed(&mut all, web().replicas(3)), BTreeMap::from([(1, 3)]));
    let spread = service("spread").replicas(2).strategy(PlacementStrategy::Spread);
    assert_eq!(placed(&mut all, spread), BTreeMap::from([(2, 1), (3, 1)]));
    let over_nodes = service("over_nodes").replicas(6).spread_over("node.hostname");
    assert_eq!(placed(&mut all, over_nodes), BTreeMap::from([(1, 2), (2, 2), (3, 2)]));
}
