//! Random histories of the managers' consensus: whatever fails, what was acknowledged is kept and seen, and once it is over
//! all managers converge.
//!
//! ```text
//! cargo test -p consensus-tests --test sim_consensus                                the usual seeds, and a fresh one
//! SHOAL_SEEDS=5000 cargo test --release -p consensus-tests --test sim_consensus     thousands of seeds
//! SHOAL_FIRST=100 SHOAL_SEEDS=50 cargo test -p consensus-tests --test sim_consensus seeds 100 to 149
//! SHOAL_SEED=42 cargo test -p consensus-tests --test sim_consensus -- replay --nocapture
//! SHOAL_KIND=regrouping SHOAL_SEED=42 ...                                           one in which the group changes
//! ```

use std::{
    collections::hash_map::RandomState,
    env,
    hash::{BuildHasher, Hasher},
    process::Command,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Instant,
};

/// Default number of seeds; `deploy/check long` runs 200.
const SEEDS: u64 = 20;
/// Default number of seeds for runs with membership changes.
const REGROUPING_SEEDS: u64 = 12;

/// What a process said of its history.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Outcome {
    seed: u64,
    kept: bool,
    /// Its last line, and what it complained of.
    said: String,
}

impl Outcome {
    /// A number of the summary.
    fn number(&self, name: &str) -> u64 {
        let words = self.said.split_whitespace().filter_map(|word| word.split_once('='));
        let number = words.filter(|(key, _)| *key == name).find_map(|(_, value)| value.parse().ok());
        number.unwrap_or_else(|| panic!("no {name} in `{}`", self.said))
    }
}

fn number(name: &str) -> Option<u64> {
    let text = env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is `{text}`, and has to be a number")))
}

fn history(seed: u64, sabotage: &str) -> Outcome {
    history_of(&[], seed, sabotage)
}

/// A history of some kind.
fn history_of(kind: &[&str], seed: u64, sabotage: &str) -> Outcome {
    let output = Command::new(env!("CARGO_BIN_EXE_consensus-tests"))
        .arg(seed.to_string())
        .args(kind)
        .env("SHOAL_SABOTAGE", sabotage)
        .output()
        .expect("the simulation can be started");
    let (said, complaint) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if env::var_os("SHOAL_TRACE").is_some() {
        println!("{said}");
    }
    let said = said.lines().last().unwrap_or_default().to_owned() + &complaint;
    Outcome { seed, kept: output.status.success(), said }
}

/// The histories of some seeds.
fn histories(first: u64, seeds: u64, sabotage: &str) -> Vec<Outcome> {
    histories_of(&[], first, seeds, sabotage)
}

/// The histories of some kind of some seeds, one a processor at a time.
fn histories_of(kind: &[&str], first: u64, seeds: u64, sabotage: &str) -> Vec<Outcome> {
    let (next, outcomes) = (AtomicU64::new(first), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= first + seeds {
                        return;
                    }
                    let outcome = history_of(kind, seed, sabotage);
                    outcomes.lock().expect("nobody panics while it is held").push(outcome);
                }
            });
        }
    });
    let mut outcomes = outcomes.into_inner().expect("nobody panics while it is held");
    outcomes.sort_by_key(|outcome| outcome.seed);
    outcomes
}

/// Sees to it that all promises were kept, and that so much has happened in each ten histories: those in which nothing happens would
/// find nothing.
fn judge(outcomes: &[Outcome], least: &[(&str, u64)]) {
    let (seeds, broken) = (outcomes.len() as u64, outcomes.iter().filter(|outcome| !outcome.kept));
    let broken: Vec<_> = broken.collect();
    assert!(broken.is_empty(), "{} of {seeds} histories broke a promise: {broken:#?}", broken.len());
    for (what, of_ten) in least {
        let all: u64 = outcomes.iter().map(|outcome| outcome.number(what)).sum();
        println!("{what}: {all}");
        assert!(all >= of_ten * seeds / 10, "only {all} {what} in {seeds} histories");
    }
}

#[test]
fn whatever_fails_what_was_acknowledged_is_kept_and_all_managers_converge() {
    let (first, begun) = (number("SHOAL_FIRST").unwrap_or(1), Instant::now());
    let outcomes = histories(first, number("SHOAL_SEEDS").unwrap_or(SEEDS), "");
    println!("{} histories in {:.0?}", outcomes.len(), begun.elapsed());
    let least =
        [("leaders", 20), ("writes", 500), ("reads", 500), ("snapshots", 1), ("deaths", 20), ("cuts", 20)];
    judge(&outcomes, &least);
}

#[test]
fn power_cuts_lose_nothing_while_managers_leave_the_group_and_come_back() {
    let (first, seeds) =
        (number("SHOAL_FIRST").unwrap_or(1), number("SHOAL_SEEDS").unwrap_or(REGROUPING_SEEDS));
    let least = [("changes", 20), ("writes", 200), ("reads", 200), ("snapshots", 2), ("deaths", 20)];
    judge(&histories_of(&["regrouping"], first, seeds, ""), &least);
}

#[test]
fn a_seed_that_nobody_tried_before_is_good_as_well() {
    let outcome = history(RandomState::new().build_hasher().finish(), "");
    assert!(outcome.kept, "{outcome:?}");
}

#[test]
fn a_seed_leads_to_the_same_history_in_every_process() {
    let first = histories(1, 4, "");
    assert_eq!(first, histories(1, 4, ""));
    assert_ne!(first[0].said, first[1].said);
}

#[test]
fn a_disk_that_loses_what_it_has_acknowledged_is_found() {
    // Release builds have no faults put in on purpose.
    if cfg!(debug_assertions) {
        let found = histories(1, 8, "unsynced-writes").into_iter().filter(|outcome| !outcome.kept).count();
        assert!(found >= 6, "in {found} of 8 histories");
    }
}

#[test]
fn managers_that_answer_reads_without_asking_the_others_are_found() {
    if cfg!(debug_assertions) {
        let outcomes = histories(1, 8, "stale-reads");
        let is_found = |outcome: &Outcome| outcome.said.contains("reads_see_what_was_acknowledged");
        assert!(outcomes.iter().any(is_found), "{outcomes:#?}");
    }
}

#[test]
fn a_leader_that_goes_ahead_of_its_disk_too_far_is_found() {
    if cfg!(debug_assertions) {
        for sabotage in ["resumed-lead", "early-commits"] {
            let is_found = |first| histories(first, 8, sabotage).iter().any(|outcome| !outcome.kept);
            assert!((1..=64).step_by(8).any(is_found), "{sabotage} was not found");
        }
    }
}

#[test]
fn a_manager_whose_disk_was_set_back_does_not_help_to_forget_what_it_had_acknowledged() {
    for seed in 1..=6 {
        let outcome = history_of(&["older-copy"], seed, "");
        assert!(outcome.kept, "{outcome:?}");
        if cfg!(debug_assertions) {
            let without = history_of(&["older-copy"], seed, "forgotten-promises");
            assert!(!without.kept, "nothing was at stake: {without:?}");
        }
    }
}

#[test]
fn a_snapshot_goes_on_where_a_cut_link_had_stopped_it() {
    for outcome in histories_of(&["cut-snapshot"], 1, 4, "") {
        assert!(outcome.kept, "{outcome:?}");
    }
}

#[test]
fn a_snapshot_goes_on_though_the_group_changes_in_the_middle_of_it() {
    for outcome in histories_of(&["regrouped-snapshot"], 1, 4, "") {
        assert!(outcome.kept, "{outcome:?}");
    }
}

#[test]
fn managers_with_a_round_trip_of_500_ms_serve_and_fail_over() {
    for outcome in histories_of(&["distant"], 1, number("SHOAL_SEEDS").unwrap_or(6), "") {
        assert!(outcome.kept, "{outcome:?}");
    }
}

/// Does nothing unless a seed is given: it is there to see a failure again.
#[test]
fn replay() {
    if let Some(seed) = number("SHOAL_SEED") {
        let kind = env::var("SHOAL_KIND").ok();
        let kind: Vec<&str> = kind.iter().map(String::as_str).collect();
        let outcome = history_of(&kind, seed, &env::var("SHOAL_SABOTAGE").unwrap_or_default());
        assert!(outcome.kept, "{outcome:?}");
    }
}
