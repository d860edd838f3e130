//! What a container costs: from its start until nothing is left of it, beside runc in the same run; while a thousand others
//! run; and how much memory its supervisor takes.
//!
//! `cargo bench -p worker-runtime`, as root, on a machine that does nothing else, with busybox-static. runc's line needs the
//! program `runc`. `SHOAL_BIN=$PWD/target/release/shoal` measures the supervisor as nodes run it, in the whole program.
#![allow(clippy::unwrap_used, reason = "there is nobody to be told but who runs it")]

#[path = "../tests/containers/support.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod support;

use proto::testing::Goals;
use std::{
    fs,
    path::Path,
    process::{Command, ExitCode, Stdio},
    thread,
    time::{Duration, Instant},
};
use support::{Node, Request, shim, wait};

/// How often each is run, in turns.
const ROUNDS: usize = 100;
/// So many run in the end.
const MANY: usize = 1000;
/// So many starts are taken together where one alone says little.
const TOGETHER: usize = 20;

/// What a container may take at most, as a part of runc's time.
const BESIDE_RUNC: f64 = 0.5;
/// What a hundred may take that are started at once, in milliseconds.
const AT_ONCE_MS: f64 = 2000.0;
/// What a start may take while many run, as a part of one while few do.
const AMONG_MANY: f64 = 1.2;
/// What a supervisor may have of the memory.
const SUPERVISOR_KIB: f64 = 1024.0;

fn main() -> ExitCode {
    // `cargo test --benches` runs this too.
    if !std::env::args().any(|arg| arg == "--bench") {
        return ExitCode::SUCCESS;
    }
    let (node, mut goals) = (Node::new(), Goals::default());
    // First: early starts would get the memory that other containers have just left, and late ones pages that a virtual machine
    // has to be given.
    among_others(&node, &mut goals);
    beside_runc(&node, &mut goals);
    at_once(&node, &mut goals);
    goals.outcome()
}

/// Create, start, exit and delete, with the same description and the same files.
fn beside_runc(node: &Node, goals: &mut Goals) {
    let bundle = tempfile::tempdir().unwrap();
    describe(node, bundle.path());
    let has_runc = Command::new("runc").arg("--version").output().is_ok();
    let (mut ours, mut runcs) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        ours.push(from_start_to_delete(node));
        if has_runc {
            runcs.push(run_with_runc(bundle.path()));
        }
    }
    let ours = print("from create to delete", ours);
    if has_runc {
        let runcs = print("the same with runc", runcs);
        let ratio = ours.as_secs_f64() / runcs.as_secs_f64();
        println!("{:>40} {ratio:>8.2} ({})", "ratio", goals.at_most(ratio, BESIDE_RUNC));
    }
}

fn from_start_to_delete(node: &Node) -> Duration {
    let request = Request::command(&["true"]);
    let begun = Instant::now();
    wait(&node.start(&request).unwrap());
    node.runtime.remove(request.task).unwrap();
    begun.elapsed()
}

/// Writes down for runc what we run ourselves, with a root that is ready: it mounts none.
fn describe(node: &Node, bundle: &Path) {
    let mut spec = serde_json::to_value(node.describe(&Request::command(&["true"])).spec).unwrap();
    spec["root"]["path"] = node.layers()[0].to_str().unwrap().into();
    fs::write(bundle.join("config.json"), spec.to_string()).unwrap();
}

fn run_with_runc(bundle: &Path) -> Duration {
    let mut command = Command::new("runc");
    command.arg("--root").arg(bundle.join("state")).arg("run").arg("--bundle").arg(bundle).arg("measured");
    let begun = Instant::now();
    let ended = command.stdin(Stdio::null()).stdout(Stdio::null()).status().unwrap();
    assert!(ended.success(), "runc: {ended}");
    begun.elapsed()
}

/// A hundred, as many at a time as an agent starts.
fn at_once(node: &Node, goals: &mut Goals) {
    let begun = Instant::now();
    let tasks: Vec<_> = thread::scope(|scope| {
        let start = || (0..10).map(|_| start_sleeping(node).0).collect::<Vec<_>>();
        let threads: Vec<_> = (0..10).map(|_| scope.spawn(start)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    let taken = begun.elapsed().as_secs_f64() * 1e3;
    println!("{:>40} {taken:>8.0} ms ({})", "100 started by 10 threads", goals.at_most(taken, AT_ONCE_MS));
    tasks.iter().for_each(|request| node.runtime.remove(request.task).unwrap());
}

/// One after the other, each of which goes on.
fn among_others(node: &Node, goals: &mut Goals) {
    let started: Vec<_> = (0..MANY).map(|_| start_sleeping(node)).collect();
    let taken = |range: &[(Request, Duration)]| range.iter().map(|(_, taken)| *taken).collect();
    let early = print("a start while few run", taken(&started[..TOGETHER]));
    let late = print("a start while 1,000 run", taken(&started[MANY - TOGETHER..]));
    let ratio = late.as_secs_f64() / early.as_secs_f64();
    println!("{:>40} {ratio:>8.2} ({})", "ratio", goals.at_most(ratio, AMONG_MANY));
    let shims = started.iter().map(|(request, _)| {
        let running = node.runtime.find(request.task).unwrap();
        let Some(worker_runtime::Found::Running(running)) = running else { panic!("{running:?}") };
        proportional_kib(shim(&running).as_raw())
    });
    let (all, count) = (shims.sum::<u64>(), started.len() as u64);
    let (what, share) = ("a supervisor's share of memory (PSS)", all as f64 / count as f64);
    println!("{what:>40} {share:>8.0} KiB ({})", goals.at_most(share, SUPERVISOR_KIB));
    started.iter().for_each(|(request, _)| node.runtime.remove(request.task).unwrap());
}

fn start_sleeping(node: &Node) -> (Request, Duration) {
    let request = Request::command(&["sleep", "100000"]);
    let begun = Instant::now();
    node.start(&request).unwrap();
    (request, begun.elapsed())
}

fn proportional_kib(pid: i32) -> u64 {
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("Pss:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

/// Prints the median, the fastest and all but one in twenty, and says the median.
fn print(what: &str, mut taken: Vec<Duration>) -> Duration {
    taken.sort_unstable();
    let at = |part: usize| taken[taken.len() * part / 100];
    let [median, fastest, slowest] = [at(50), taken[0], at(95)].map(|taken| taken.as_secs_f64() * 1e3);
    println!("{what:>40} {median:>8.2} ms ({fastest:.2} to {slowest:.2})");
    at(50)
}
