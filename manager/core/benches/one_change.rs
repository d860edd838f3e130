//! What one change costs the leader, by the size of the cluster: services of ten tasks each, ten in a network, and services of a
//! thousand tasks.
//!
//! `cargo bench -p manager-core --features testing`. The cost should grow with what the change concerns, not with the rest. Beside
//! it is a pass over everything, as a new leader makes it.

// The clock is what this is about; the rules of the core are for the core.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

use manager_core::{
    reconcile::{self, Reconciler},
    testing::{TestHarness, network_spec, node, service},
};
use proto::model::{NodeId, ServiceId};
use std::time::{Duration, Instant};

/// Services that share a network. Those with more tasks are in none.
const STACK: u32 = 10;
/// Each kind of change is made this often, to another service or node each time; the median is printed.
const ROUNDS: usize = 5;
/// How often the same pass is made again, to see what it takes with all it needs in the processor's caches.
const REPEATS: usize = 10;

/// What a person or a node does, for the nth time.
type Edit<'a> = &'a dyn Fn(&mut TestHarness, usize);

fn main() {
    println!(
        "{:>9} {:>7} {:>7} {:>12} {:>12} {:>12} {:>12}  change",
        "services", "tasks", "nodes", "pass", "again", "of all", "changes"
    );
    for (services, tasks, nodes) in
        [(100, 10, 100), (1_000, 10, 100), (10_000, 10, 1_000), (100, 100, 1_000), (100, 1_000, 10_000)]
    {
        measure(services, tasks, nodes);
    }
}

fn measure(services: u32, tasks: u32, nodes: u32) {
    let mut harness = TestHarness::new();
    let nodes: Vec<NodeId> = (1..=nodes).map(|n| harness.add(node(n).resources(1_000, 1 << 40))).collect();
    let mut all: Vec<ServiceId> = Vec::new();
    for n in 0..services {
        if n % STACK == 0 {
            harness.add_network(network_spec(&format!("net{n}")));
        }
        let name = format!("net{}", n - n % STACK).parse().expect("it is a good name");
        let network = harness.state.network_named(&name).expect("it was just made").id;
        let spec = service(&format!("s{n}")).replicas(tasks);
        all.push(harness.create(if tasks > 10 { spec } else { spec.network(network) }));
    }
    let mut reconciler = Reconciler::default();
    harness.come_to_rest(&mut reconciler);
    let changes: [(&str, Edit<'_>); 6] = [
        ("nothing", &|_, _| {}),
        ("a task fails", &|harness, nth| harness.fail_one(all[nth])),
        ("a service is scaled by two", &|harness, nth| harness.scale(all[10 + nth], tasks + 2)),
        ("a service is updated", &|harness, nth| harness.update_image(all[20 + nth], "app:2")),
        ("five updates go on", &|harness, _| harness.now = harness.now + Duration::from_secs(5)),
        ("a node is drained", &|harness, nth| harness.drain(nodes[nth])),
    ];
    for (name, change) in changes {
        let mut measured: Vec<Measured> = (0..ROUNDS)
            .map(|nth| one(&mut harness, &mut reconciler, &|harness| change(harness, nth)))
            .collect();
        measured.sort_by_key(|one| one.part);
        let Measured { part, again, whole, changes } = measured[ROUNDS / 2];
        let [part, again, whole] = [part, again, whole].map(millis);
        println!(
            "{services:>9} {tasks:>7} {:>7} {part:>9.3} ms {again:>9.3} ms {whole:>9.3} ms {changes:>12}  {name}",
            nodes.len()
        );
    }
}

/// What a change cost.
#[derive(Clone, Copy)]
struct Measured {
    /// The pass over what changed.
    part: Duration,
    /// The same pass again, the fastest of some.
    again: Duration,
    /// The pass over everything.
    whole: Duration,
    /// How many changes followed.
    changes: usize,
}

fn one(
    harness: &mut TestHarness,
    reconciler: &mut Reconciler,
    change: &dyn Fn(&mut TestHarness),
) -> Measured {
    change(harness);
    harness.hear_all();
    let pass = |reconciler: &mut Reconciler| {
        let begun = Instant::now();
        let decided = reconciler.pass(&harness.state, harness.now, &mut Drawn(1 << 100), &harness.liveness);
        (begun.elapsed(), decided)
    };
    let again = reconciler.clone();
    let (part, decided) = pass(reconciler);
    let again = (0..REPEATS).map(|_| pass(&mut again.clone()).0).min().unwrap_or_default();
    let begun = Instant::now();
    let same = reconcile::pass(&harness.state, harness.now, &mut Drawn(1 << 100), &harness.liveness);
    let whole = begun.elapsed();
    assert_eq!(decided.transactions, same.transactions);
    harness.come_to_rest(reconciler);
    let changes = decided.transactions.iter().map(|transaction| transaction.changes.len()).sum();
    Measured { part, again, whole, changes }
}

fn millis(took: Duration) -> f64 {
    took.as_secs_f64() * 1000.0
}

/// Ids in the order they are drawn.
struct Drawn(u128);

impl proto::model::IdSource for Drawn {
    fn next_bits(&mut self) -> u128 {
        self.0 += 1;
        self.0
    }
}
