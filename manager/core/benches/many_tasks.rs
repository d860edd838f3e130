//! What placing a million tasks costs the leader, on one core.
//!
//! `cargo bench -p manager-core --features testing --bench many_tasks`, with a number of tasks behind `--` if they are to be fewer, and the most nodes.
//! The tasks of large and of small services have constraints, reservations and a preference to spread; then the same with rules about other
//! tasks, which are near some or apart from them. `make` is to create them, `place` to choose their nodes, both with applying that to the
//! state; `pass` is what a leader does for all of this, some tasks at a time: it decides on a scratch copy, and looks whether anything else
//! follows. The last lines say how `place` grows with the number of nodes.

#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

use manager_core::{
    reconcile::Reconciler,
    testing::{NodeBuilder, ServiceBuilder, TestHarness, node, service},
};
use std::{fs, time::Duration};

/// As the program has it.
#[global_allocator]
static MEMORY: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The numbers of nodes over which growth is looked at.
const NODES: [u32; 4] = [100, 1_000, 10_000, 100_000];
/// The services that others are to be near, or apart from.
const CACHES: u32 = 10;
/// Where the whole pass is measured as well.
const WHOLE_AT: u32 = 10_000;

fn main() {
    let mut asked = std::env::args().filter_map(|word| word.parse().ok());
    let (tasks, nodes_max) = (asked.next().unwrap_or(1_000_000), asked.next().unwrap_or(u32::MAX));
    println!(
        "{:>9} {:>8} {:>8} {:>9} {:>9} {:>9} {:>9} {:>9}",
        "tasks", "services", "nodes", "make", "place", "us a task", "pass", "peak"
    );
    for (each, has_rules) in [(1_000, false), (10, false), (1_000, true), (10, true)] {
        let nodes = NODES.into_iter().filter(|&nodes| nodes <= nodes_max);
        let costs: Vec<(f64, f64)> =
            nodes.map(|nodes| (f64::from(nodes), measure(tasks, each, nodes, has_rules))).collect();
        println!(
            "services of {each}{}: a task's placing grows with the nodes to the power of {:.3}",
            if has_rules { " with affinities" } else { "" },
            exponent(&costs)
        );
    }
}

/// Places so many tasks; gives the processor's time for each, in microseconds.
fn measure(tasks: u32, each: u32, nodes: u32, has_rules: bool) -> f64 {
    let mut harness = TestHarness::new();
    for n in 1..=nodes {
        harness.add(node_of(n, tasks / nodes + 1));
    }
    if has_rules {
        for n in 0..CACHES {
            harness.create(service(&format!("cache{n}")).replicas(5));
        }
        harness.pass();
    }
    let services = tasks / each;
    for n in 0..services {
        let service = service_of(n, each);
        harness.create(if has_rules { with_rule(n, service) } else { service });
    }
    let before = harness.state.clone();
    let pass = (nodes == WHOLE_AT).then(|| {
        harness.hear_all();
        let (mut leader, liveness) = (Reconciler::default(), harness.liveness.clone());
        let mut pass = || harness.decide(|state, now, ids| leader.pass(state, now, ids, &liveness));
        timed(|| while !pass().is_empty() {}).1
    });
    harness.state = before;
    let ((), make) = timed(|| harness.fill_slots());
    let ((), place) = timed(|| harness.place());
    let peak = memory_peak();
    assert!(harness.state.tasks().all(|task| task.node.is_some()), "there is room for all");
    let micros = place.as_secs_f64() * 1e6 / f64::from(tasks);
    let pass = pass.map_or(String::new(), seconds);
    let (make, place) = (seconds(make), seconds(place));
    println!("{tasks:>9} {services:>8} {nodes:>8} {make:>9} {place:>9} {micros:>9.2} {pass:>9} {peak:>9}");
    micros
}

/// One of nodes of two sizes and kinds in ten zones. The smallest have twice as much as their share of the tasks needs.
fn node_of(n: u32, share: u32) -> NodeBuilder {
    let size = u64::from(share) * if n.is_multiple_of(3) { 4 } else { 2 };
    let disk = if n.is_multiple_of(2) { "ssd" } else { "hdd" };
    node(n).label("zone", &format!("z{}", n / 2 % 10)).label("disk", disk).resources(size, size << 28)
}

fn service_of(n: u32, replicas: u32) -> ServiceBuilder {
    let constraint =
        ["node.labels.disk==ssd", "node.labels.disk!=ssd", "node.platform.os==linux"][n as usize % 3];
    let (cpus, memory) = (100 * u64::from(1 + n % 5), (64 << 20) * u64::from(1 + n % 2));
    service(&format!("s{n}"))
        .replicas(replicas)
        .constraint(constraint)
        .cpus(cpus)
        .memory(memory)
        .spread("zone")
}

/// Gives a service a rule about where its tasks are, or those of a cache.
fn with_rule(n: u32, service: ServiceBuilder) -> ServiceBuilder {
    let cache = format!("service==cache{}", n % CACHES);
    match n % 5 {
        0 => service.affinity(&format!("{cache},within=node.labels.zone")),
        1 => service.affinity(&format!("{cache},weight=50")),
        2 => service.anti_affinity(&cache),
        3 => service.anti_affinity(&format!("service==s{n},weight=50")),
        _ => service.anti_affinity(&format!("{cache},weight=10,within=node.labels.zone")),
    }
}

/// The processor's time that some work takes.
fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let begun = processor_time();
    let done = work();
    (done, processor_time() - begun)
}

fn processor_time() -> Duration {
    let said = fs::read_to_string("/proc/thread-self/schedstat").expect("Linux says how long a thread ran");
    Duration::from_nanos(said.split(' ').next().and_then(|first| first.parse().ok()).expect("it is a number"))
}

/// The most memory that the process had since this was last asked.
fn memory_peak() -> String {
    let said = fs::read_to_string("/proc/self/status").expect("Linux says what a process has");
    let peak = said
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    fs::write("/proc/self/clear_refs", "5").expect("the peak can be forgotten");
    format!("{} MiB", peak.expect("it is among them") >> 10)
}

fn seconds(took: Duration) -> String {
    format!("{:.2} s", took.as_secs_f64())
}

/// The slope of the line through the logarithms.
fn exponent(costs: &[(f64, f64)]) -> f64 {
    let points: Vec<(f64, f64)> = costs.iter().map(|(nodes, cost)| (nodes.ln(), cost.ln())).collect();
    let count = points.len() as f64;
    let mean = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).sum::<f64>() / count;
    let (x, y) = (mean(|point| point.0), mean(|point| point.1));
    let both: f64 = points.iter().map(|point| (point.0 - x) * (point.1 - y)).sum();
    both / points.iter().map(|point| (point.0 - x).powi(2)).sum::<f64>()
}
