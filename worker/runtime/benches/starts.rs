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
/// And those of so many series: a shared machine changes its speed by more than the goal within one.
const SERIES: usize = 5;
/// Before each. Else early starts get the memory that other containers have just left, and late ones pages that a virtual machine
/// has yet to be given.
const REST: Duration = Duration::from_secs(8);

/// What a container may take at most, as a part of runc's time.
const BESIDE_RUNC: f64 = 0.5;
/// What a hundred may take that are started at once, in milliseconds.
const AT_ONCE_MS: f64 = 2000.0;
/// What a start may take while many run, as a part of one while few do.
const AMONG_MANY: f64 = 1.2;
/// Limit of a supervisor's private memory (`Pss_Anon`: pages shared since the fork count proportionally), in KiB.
const SUPERVISOR_KIB: f64 = 1024.0;

fn main() -> ExitCode {
    // `cargo test --benches` runs this too.
    if !std::env::args().any(|arg| arg == "--bench") {
        return ExitCode::SUCCESS;
    }
    let (node, mut goals) = (Node::new(), Goals::default());
    beside_runc(&node, &mut goals);
    at_once(&node, &mut goals);
    among_others(&node, &mut goals);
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
    let (mut early, mut late, mut share) = (Vec::new(), Vec::new(), 0.0);
    for _ in 0..SERIES {
        thread::sleep(REST);
        let (requests, taken): (Vec<_>, Vec<_>) = (0..MANY).map(|_| start_sleeping(node)).unzip();
        early.extend(&taken[..TOGETHER]);
        late.extend(&taken[MANY - TOGETHER..]);
        share =
            requests.iter().map(|request| supervisors_kib(node, request)).sum::<u64>() as f64 / MANY as f64;
        requests.iter().for_each(|request| node.runtime.remove(request.task).unwrap());
    }
    let early = print("a start while few run", early);
    let ratio = print("a start while 1,000 run", late).div_duration_f64(early);
    println!("{:>40} {ratio:>8.2} ({})", "ratio", goals.at_most(ratio, AMONG_MANY));
    let what = "a supervisor's private memory";
    println!("{what:>40} {share:>8.0} KiB ({})", goals.at_most(share, SUPERVISOR_KIB));
}

fn start_sleeping(node: &Node) -> (Request, Duration) {
    let request = Request::command(&["sleep", "100000"]);
    let begun = Instant::now();
    node.start(&request).unwrap();
    (request, begun.elapsed())
}

fn supervisors_kib(node: &Node, request: &Request) -> u64 {
    let running = node.runtime.running(request.task).unwrap().unwrap();
    let text = fs::read_to_string(format!("/proc/{}/smaps_rollup", shim(&running))).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("Pss_Anon:")).unwrap();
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
