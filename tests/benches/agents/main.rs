//! How three managers fare with thousands of nodes and a million tasks.
//!
//! The managers are real ones and write to their disks before they acknowledge. All nodes are in this process, each with a
//! certificate that the managers gave it, a TLS connection and a session of its own, and the worker's own agent. Only containers
//! are made up, and what nodes write to their disks is left out.
//!
//! `cargo build --release -p ctl && cargo bench -p tests --bench agents`, as root, on a machine that
//! does nothing else. With `-- 1000 100 1000` there are 1,000 nodes and 100 services of 1,000 tasks, which takes seconds.
//! With `-- 100 1000 10 dashboard`, the pages of the dashboard are measured at the end.

mod agent;
mod crowd;
mod dashboard;
mod joining;
mod line;
mod meter;
mod services;

use agent::{HEARTBEAT_PERIOD, SimulatedNode};
use anyhow::{Context, Result, ensure};
use crowd::Crowd;
use meter::Meter;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use std::{sync::atomic::Ordering::Relaxed, thread::sleep, time::Duration};
use tests::cluster::TestCluster;
use tokio::runtime::{Builder, Runtime};

/// As nodes have it.
#[global_allocator]
static MEMORY: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// How long it is looked at what sessions cost in which nothing happens.
const IDLE: Duration = Duration::from_secs(20);
/// Where managers listen.
const PORT: u16 = 2377;
/// Open files that are for others than agents.
const OTHER_FILES: u64 = 500;

fn main() -> Result<()> {
    // `cargo test --benches` runs this too.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(());
    }
    let mut asked = std::env::args().skip(1).filter_map(|word| word.parse::<usize>().ok());
    let [nodes, services, tasks] = [10_000, 1_000, 1_000].map(|usual| asked.next().unwrap_or(usual));
    ensure!(nodes > 0 && services * tasks >= 10, "there have to be a node and ten tasks at least");
    allow_files(nodes)?;

    let cluster = TestCluster::start(3, 0)?;
    for manager in cluster.names() {
        // They have agents too, which run real containers.
        cluster.shoal(&["node", "update", "--availability", "pause", &manager])?;
    }
    let period = format!("{}s", HEARTBEAT_PERIOD.as_secs());
    cluster.shoal(&["swarm", "update", "--dispatcher-heartbeat", &period])?;
    let runtime = runtime_inside(&cluster)?;
    let crowd = Crowd::new();

    let meter = Meter::start(&cluster)?;
    let socket = cluster.node("m1").socket();
    let token = cluster.shoal(&["swarm", "join-token", "-q", "worker"])?;
    let joined = runtime.block_on(joining::join_all(&socket, token.trim(), nodes))?;
    meter.print(&format!("{nodes} nodes have joined"))?;

    let meter = Meter::start(&cluster)?;
    let names = cluster.names();
    for (number, credentials) in joined.into_iter().enumerate() {
        let manager = format!("{}:{PORT}", cluster.node(&names[number % names.len()]).addr());
        runtime.spawn(SimulatedNode::new(number, credentials, manager, crowd.clone()).run());
    }
    runtime.block_on(crowd.reach(&crowd.sessions, nodes))?;
    meter.print("each has a session")?;

    let meter = Meter::start(&cluster)?;
    sleep(IDLE);
    meter.print("nothing happens")?;

    let (meter, wanted) = (Meter::start(&cluster)?, services * tasks);
    let running = runtime.block_on(async {
        tokio::try_join!(crowd.reach(&crowd.running, wanted), services::create_all(&socket, services, tasks))
    });
    let end = if running.is_ok() { "run (a million within 60 s is the goal)" } else { "do not all run" };
    meter.print(&format!("{services} services of {tasks} tasks {end}"))?;
    let (tenths, ()) = running.with_context(|| cluster.logs())?;
    // A leader makes a fifth of a million in one pass, so the second half of each fifth runs right after the first.
    for (part, count) in [("tenth", 1), ("fifth", 2)] {
        let rate = |took: Duration| (wanted * count) as f64 / 10.0 / took.as_secs_f64();
        let (first, last) = (rate(tenths[count - 1]), rate(tenths[9] - tenths[9 - count]));
        println!("tasks a second: {first:.0} in the first {part}, {last:.0} in the last");
    }
    let [told, reports, statuses, lost] =
        [&crowd.told, &crowd.reports, &crowd.statuses, &crowd.lost].map(|count| count.load(Relaxed));
    println!("{told} messages to nodes, {reports} reports of {statuses} statuses; {lost} sessions lost");
    println!("each tenth ran after {tenths:.1?}");
    services::check(&cluster, services, tasks)?;
    if std::env::args().any(|arg| arg == "dashboard") {
        dashboard::measure(&cluster)?;
    }
    Ok(())
}

/// Has this process, and the daemons that it starts, open as many files as they may: each session is one.
fn allow_files(nodes: usize) -> Result<()> {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    ensure!(
        most >= nodes as u64 + OTHER_FILES,
        "{nodes} nodes need more open files than the {most} that are allowed here: raise that with `ulimit -Hn`"
    );
    setrlimit(Resource::RLIMIT_NOFILE, most, most).context("cannot allow more open files")
}

/// Threads in the network of a node, from where the managers can be reached.
fn runtime_inside(cluster: &TestCluster) -> Result<Runtime> {
    let build = || Builder::new_multi_thread().enable_all().build();
    Ok(cluster.on(cluster.node("m1").exec_in_netns(build))??)
}
