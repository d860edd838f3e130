//! What each task takes of a leader's memory at rest, in bytes.
//!
//! `cargo bench -p manager-core --features testing --bench task_memory`, with a number of tasks behind `--`, and one of nodes. The tasks of large and
//! of small services run, with constraints and reservations; then a tenth of them on a tenth of the nodes, each with an address in a network that ten
//! services share. `state` is what every manager has of them, `networks` what nodes are to know of these, `sessions` what was told to each node, and
//! `passes` what the leader keeps to decide faster. Services themselves are not counted, nor what comes with a node, such as its connection.

#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

use manager_core::{
    dispatch::{affected_nodes::News, assignments::SentAssignments},
    networks::Tables,
    reconcile::Reconciler,
    testing::{TestHarness, network_spec, node, service},
};
use proto::{
    model::{NetworkId, NodeId, Task},
    testing::{Counted, held_bytes},
};

#[global_allocator]
static MEMORY: Counted = Counted;

/// Services that share a network.
const STACK: u32 = 10;

fn main() {
    let mut asked = std::env::args().filter_map(|word| word.parse().ok());
    let (tasks, nodes) = (asked.next().unwrap_or(1_000_000), asked.next().unwrap_or(10_000));
    println!(
        "{:>9} {:>8} {:>8} {:>9} {:>9} {:>9} {:>9} {:>9}",
        "tasks", "services", "nodes", "state", "networks", "sessions", "passes", "together"
    );
    for each in [1_000, 10] {
        measure(tasks, each, nodes, false);
    }
    println!("in networks:");
    for each in [1_000, 10] {
        measure(tasks / 10, each, nodes.div_ceil(10), true);
    }
}

fn measure(tasks: u32, each: u32, nodes: u32, in_networks: bool) {
    let (mut harness, services) = (TestHarness::new(), tasks / each);
    // Room for an address of each task, and of each of as many nodes.
    let length = 31 - (3 * STACK * each).ilog2();
    harness.edit_cluster(|cluster| cluster.spec.address_pools.mask_length = length as u8);
    let stacks = if in_networks { services.div_ceil(STACK) } else { 0 };
    let networks: Vec<NetworkId> =
        (0..stacks).map(|n| harness.add_network(network_spec(&format!("net{n}")))).collect();
    let nodes: Vec<NodeId> = (1..=nodes).map(|n| harness.add(node(n).resources(1_000, 1 << 40))).collect();
    for n in 0..services {
        let service = service(&format!("s{n}")).replicas(each).constraint("node.platform.os==linux").cpus(10);
        harness.create(match networks.get((n / STACK) as usize) {
            Some(&network) => service.network(network),
            None => service,
        });
    }

    let before = held_bytes();
    let mut reconciler = Reconciler::default();
    harness.come_to_rest(&mut reconciler);
    let is_placed = |task: &Task| task.node.is_some() && task.addresses.len() == usize::from(in_networks);
    assert!(harness.state.tasks().all(|task| is_placed(task)), "there is room for all");
    let tables = Tables::default().next(&harness.state);
    let tell = |&node: &NodeId| {
        let mut told = SentAssignments::default();
        drop(told.tell(&harness.state, &tables, node, &News::default(), |_| false));
        told
    };
    let sessions: Vec<SentAssignments> = nodes.iter().map(tell).collect();

    let all = held_bytes();
    drop(sessions);
    let without_sessions = held_bytes();
    drop(tables);
    let without_tables = held_bytes();
    drop(reconciler);
    let state = held_bytes();
    let parts = [
        state - before,
        without_sessions - without_tables,
        all - without_sessions,
        without_tables - state,
        all - before,
    ];
    let parts = parts.map(|bytes| format!("{:>9}", bytes / tasks as usize)).join(" ");
    println!("{tasks:>9} {services:>8} {:>8} {parts}", nodes.len());
}
