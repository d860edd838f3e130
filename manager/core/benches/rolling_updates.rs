//! What whole rolling updates cost the leader, and what they write to the log, by the size of the service.
//!
//! `cargo bench -p manager-core --features testing --bench rolling_updates -- 10000 1000` has services of 10,000 tasks at most on 1,000 nodes;
//! otherwise it is 100,000 on 100. Neither the time nor the bytes that one changed task takes should grow with the service. With the number
//! of nodes the time grows, as a pass that places tasks looks at each. Time is that of the leader's passes and of applying what they
//! decide and what nodes report; bytes are those of both. In the last lines a more important task finds no node meanwhile.

// The clock is what this is about; the rules of the core are for the core.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

use manager_core::{
    reconcile::Reconciler,
    state::{Change, Transaction},
    testing::{TestHarness, node, service},
};
use proto::model::{RolloutState, TaskId, Timestamp};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

const TASKS: [u32; 4] = [100, 1_000, 10_000, 100_000];
/// How many nodes there are, unless asked otherwise.
const NODES: u32 = 100;
/// How many tasks are replaced at a time, however many there are; whether a disruption budget says so, and whether another task waits.
const WAYS: [(u32, bool, bool); 4] =
    [(50, false, false), (50, true, false), (1, false, false), (1, false, true)];

fn main() {
    let mut numbers = std::env::args().filter_map(|word| word.parse::<u32>().ok());
    let (most, nodes) = (numbers.next().unwrap_or(u32::MAX), numbers.next().unwrap_or(NODES));
    println!("{nodes} nodes");
    println!(
        "{:>9} {:>8} {:>10} {:>7} {:>13} {:>7} {:>14}  way",
        "tasks", "passes", "us a task", "growth", "bytes a task", "growth", "largest entry"
    );
    for way in WAYS {
        let (at_once, has_budget, one_waits) = way;
        let mut smaller: Option<[f64; 2]> = None;
        for tasks in TASKS.into_iter().filter(|&tasks| tasks <= most) {
            let Cost { passes, took, bytes, largest } = update(tasks, nodes, way);
            let each = [took.as_secs_f64() * 1e6, bytes as f64].map(|all| all / f64::from(tasks));
            let growth = |of: usize| {
                smaller.map_or_else(String::new, |smaller| format!("x{:.2}", each[of] / smaller[of]))
            };
            println!(
                "{tasks:>9} {passes:>8} {:>10.1} {:>7} {:>13.0} {:>7} {largest:>14}  {at_once} by {}{}",
                each[0],
                growth(0),
                each[1],
                growth(1),
                if has_budget { "--min-available" } else { "--update-parallelism" },
                if one_waits { ", one task waits" } else { "" }
            );
            smaller = Some(each);
        }
    }
}

/// What an update took.
#[derive(Default)]
struct Cost {
    passes: usize,
    took: Duration,
    bytes: usize,
    /// The bytes of the largest transaction.
    largest: usize,
}

/// Updates all tasks of a service that runs on so many nodes.
fn update(tasks: u32, nodes: u32, (at_once, has_budget, one_waits): (u32, bool, bool)) -> Cost {
    let mut harness = TestHarness::new();
    for number in 1..=nodes {
        harness.add(node(number));
    }
    let spec = service("web").replicas(tasks);
    let web = harness.create(match has_budget {
        true => spec.parallelism(0).min_available(&(tasks - at_once).to_string()),
        false => spec.parallelism(at_once),
    });
    if one_waits {
        harness.create(service("large").memory(1 << 50).priority(1));
    }
    harness.settle();
    let mut reconciler = Reconciler::default();
    // The first pass of a leader looks at everything.
    step(&mut harness, &mut reconciler, &mut Cost::default());
    harness.update_image(web, "app:2");
    let mut cost = Cost::default();
    loop {
        let rests_until = step(&mut harness, &mut reconciler, &mut cost);
        match harness.service(web).rollout.as_ref().map(|rollout| rollout.state) {
            Some(RolloutState::Updating) => harness.now = rests_until,
            state => {
                assert_eq!(state, Some(RolloutState::Completed));
                return cost;
            }
        }
    }
}

/// Makes one pass, and lets nodes do what it asks of them; says when the next one is due.
fn step(harness: &mut TestHarness, reconciler: &mut Reconciler, cost: &mut Cost) -> Timestamp {
    harness.hear_all();
    let liveness = harness.liveness.clone();
    let begun = Instant::now();
    let decision = harness.decide(|state, now, ids| reconciler.pass(state, now, ids, &liveness));
    let report = harness.agents_obey_for(&asked(&decision.transactions));
    cost.took += begun.elapsed();
    cost.passes += 1;
    let is_at_rest = decision.is_empty() && report.changes.is_empty();
    for transaction in decision.transactions.iter().chain([&report]) {
        let bytes = rmp_serde::to_vec_named(transaction).expect("it can be written").len();
        cost.bytes += bytes;
        cost.largest = cost.largest.max(bytes);
    }
    match is_at_rest {
        true => decision.wake_at.expect("nodes may fall silent at any time"),
        false => harness.now,
    }
}

/// The tasks of which something is asked.
fn asked(transactions: &[Transaction]) -> BTreeSet<TaskId> {
    let changes = transactions.iter().flat_map(|transaction| &transaction.changes);
    let tasks = changes.filter_map(|change| match change {
        Change::AssignTask { task, .. } | Change::SetDesired { task, .. } => Some(*task),
        _ => None,
    });
    tasks.collect()
}
