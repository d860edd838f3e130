//! What it costs to find nodes for tasks: how often a node is looked at.

use super::{harness, per_node};
use crate::{
    scheduler::node_capacity::LOOKS,
    testing::{TestHarness, node, service},
};

/// How often nodes are looked at in one pass.
fn looks(harness: &mut TestHarness) -> usize {
    LOOKS.set(0);
    harness.pass();
    LOOKS.get()
}

#[test]
fn each_node_is_looked_at_a_few_times_and_then_a_few_more_for_each_task() {
    const TASKS: u32 = 1000;
    for (nodes, services) in [(100, 1), (1000, 1), (100, 100), (1000, 100)] {
        let mut harness = harness((1..=nodes).map(node));
        for number in 0..services {
            harness.create(service(&format!("s{number}")).replicas(TASKS / services));
        }
        let (looks, most) = (looks(&mut harness), 3 * (nodes + TASKS) as usize);
        assert!(harness.state.tasks_unplaced().next().is_none());
        assert!((nodes as usize..=most).contains(&looks), "{looks} for {services} services on {nodes} nodes");
    }
}

#[test]
fn for_a_task_that_has_its_node_no_other_is_looked_at() {
    let cost = [10, 100].map(|nodes| {
        let mut harness = harness((1..=nodes).map(node));
        let agent = harness.create(service("agent").global());
        harness.settle();
        harness.add(node(nodes + 1));
        let looks = looks(&mut harness);
        assert_eq!(per_node(&harness, agent).len(), nodes as usize + 1);
        looks
    });
    assert!(cost[0] > 0 && cost[0] == cost[1], "{cost:?}");
}
