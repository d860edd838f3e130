//! Random histories of whole clusters: whatever happens, the promises are kept, and once it is over
//! everything converges.
//!
//! ```text
//! cargo test -p tests --test sim histories::                                  the usual seeds, and a fresh one
//! SHOAL_SEEDS=5000 cargo test --release -p tests --test sim histories::       thousands of seeds
//! SHOAL_FIRST=100 SHOAL_SEEDS=50 cargo test -p tests --test sim histories::   seeds 100 to 149
//! SHOAL_SEED=42 cargo test -p tests --test sim histories::replay -- --nocapture
//! ```

use std::{
    collections::hash_map::RandomState,
    env,
    hash::{BuildHasher, Hasher},
    ops::Range,
    panic::resume_unwind,
    sync::atomic::{AtomicU64, Ordering},
    thread,
    time::{Duration, Instant},
};
use tests::sim::{Settings, Summary, Tally, run};

/// The default number of seeds. Each takes about 8 CPU seconds in a debug build.
const SEEDS: u64 = 16;

fn number(name: &str) -> Option<u64> {
    let text = env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is `{text}`, and has to be a number")))
}

fn history(seed: u64) -> Summary {
    run(Settings::of_seed(seed)).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"))
}

/// The histories of some seeds, one on each processor at a time. All are gone through, so that thousands of them tell every
/// failure at once.
fn histories(seeds: Range<u64>) -> Vec<Summary> {
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let (mut kept, mut broken) = (Vec::new(), Vec::new());
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return (kept, broken);
            }
            match run(Settings::of_seed(seed)) {
                Ok(summary) => kept.push(summary),
                Err(failure) => {
                    println!("seed {seed}: {failure}");
                    broken.push((seed, failure.promise()));
                }
            }
        }
    };
    let (mut kept, mut broken) = (Vec::new(), Vec::new());
    thread::scope(|scope| {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..processors).map(|_| scope.spawn(work)).collect();
        for worker in workers {
            let done = worker.join().unwrap_or_else(|panic| resume_unwind(panic));
            kept.extend(done.0);
            broken.extend(done.1);
        }
    });
    assert!(broken.is_empty(), "promises were broken: {broken:?}");
    kept
}

#[test]
fn whatever_happens_the_promises_are_kept_and_in_the_end_everything_converges() {
    let first = number("SHOAL_FIRST").unwrap_or(1);
    let seeds = number("SHOAL_SEEDS").unwrap_or(SEEDS);
    let begun = Instant::now();
    let summaries: Vec<Summary> = histories(first..first + seeds);
    let took = begun.elapsed();
    let virtual_time: Duration = summaries.iter().map(|summary| summary.lasted).sum();
    let speed = virtual_time.as_secs_f64() / took.as_secs_f64().max(0.001);
    println!(
        "{seeds} histories, {virtual_time:.0?} of virtual time in {took:.1?}: {speed:.0} seconds a second"
    );
    let slowest = summaries.iter().map(|summary| summary.converged_after).max();
    println!("the slowest to converge took {slowest:?}");
    // A simulation in which nothing happens would find nothing.
    let containers: usize = summaries.iter().map(|summary| summary.containers).sum();
    assert!(containers as u64 > 20 * seeds, "only {containers} containers ran");
    let mut tally = Tally::default();
    summaries.iter().for_each(|summary| tally.add(&summary.tally));
    // Any change in behavior reshuffles the histories, and a rare event may then need a few more of them.
    let (mut seeds, most) = (seeds, seeds + 2 * SEEDS);
    while !missing(&tally, seeds).is_empty() && seeds < most {
        histories(first + seeds..first + seeds + 4).iter().for_each(|summary| tally.add(&summary.tally));
        seeds += 4;
    }
    let (held, words, partly) = (tally.held.len(), tally.acknowledged, tally.partly);
    println!("{:?}; {held} stops held back; {words} words of nodes, {partly} of a part", tally.requests);
    let (runs, numbers, images) = (tally.runs, tally.numbers, tally.images);
    println!("{runs} runs by schedules, {numbers} numbers that followed loads, {images} images their tags");
    println!("{} times a service fell asleep, {} connections waited", tally.asleep, tally.waited);
    assert_eq!(missing(&tally, seeds), [""; 0]);
}

/// What too little was done of in that many histories, so that they would find less than they could.
fn missing(tally: &Tally, seeds: u64) -> Vec<&'static str> {
    let requests =
        KINDS.iter().map(|&(kind, of_ten)| (kind, tally.requests.get(kind).copied().unwrap_or(0), of_ten));
    let others = [
        ("stops that were held back", tally.held.len(), 20),
        ("words of how far nodes are", tally.acknowledged, 500),
        ("words of nodes that lack a network", tally.partly, 20),
        ("runs of schedules", tally.runs, 5),
        ("numbers that followed loads", tally.numbers, 5),
        ("images that followed their tags", tally.images, 5),
        ("services that fell asleep", tally.asleep, 1),
        ("connections that waited for a task", tally.waited, 1),
    ];
    // Of what is expected a few times only, once is enough.
    let least = |of_ten: u64| if of_ten * seeds < 100 { 1 } else { of_ten * seeds / 10 };
    let is_rare = |(_, count, of_ten): &(&str, usize, u64)| (*count as u64) < least(*of_ten);
    requests.chain(others).filter(is_rare).map(|(what, ..)| what).collect()
}

/// How often at least people get what they ask for in ten histories, and managers do something of their own accord.
const KINDS: [(&str, u64); 29] = [
    ("create a service", 50),
    ("update a service", 50),
    ("roll a service back", 4),
    ("control a rollout", 1),
    ("remove a service", 10),
    ("join a node", 5),
    ("change a node", 20),
    ("remove a node", 2),
    ("create a network", 5),
    ("remove a network", 2),
    ("connect a task", 10),
    ("disconnect a task", 2),
    ("place a task by rules", 50),
    ("make room for a task", 2),
    ("move a task", 2),
    ("begin to rebalance", 2),
    ("stop rebalancing", 1),
    ("start a job", 1),
    ("follow processors", 1),
    ("follow memory", 1),
    ("follow connections", 1),
    ("follow a query", 1),
    ("follow a schedule", 1),
    ("push an image", 30),
    ("publish an image", 30),
    ("delete an image", 10),
    ("replicate blobs", 30),
    ("release replicas", 10),
    ("collect images", 20),
];

#[test]
fn a_seed_that_nobody_tried_before_is_good_as_well() {
    let seed = RandomState::new().build_hasher().finish();
    println!("seed {seed}");
    history(seed);
}

/// Does nothing unless a seed is given: it is there to see a failure again.
#[test]
fn replay() {
    if let Some(seed) = number("SHOAL_SEED") {
        history(seed);
    }
}
