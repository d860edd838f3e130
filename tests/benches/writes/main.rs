//! How many changes three managers take in a second, each on the disks of two before it is acknowledged, beside etcd in the
//! same run, without TLS between its members and with it, as managers have.
//!
//! `cargo build --release -p ctl && SHOAL_BIN=target/release/shoal cargo bench -p tests --bench writes`, as root, on a machine
//! that does nothing else. etcd's lines need the program `etcd`; `SHOAL_ONLY=etcd` or `=shoal` leaves the others out. With
//! `SHOAL_GOALS=1` it fails if a goal is missed.

mod closed_loop;
mod etcd;
mod shoal;

use anyhow::Result;
use closed_loop::{Figures, closed_loop};
use etcd::Etcd;
use proto::testing::Goals;
use shoal::Kind;
use std::{process::ExitCode, time::Duration};
use tests::cluster::TestCluster;
use tokio::runtime::Runtime;

/// How long each kind of write goes on.
const MEASURED: Duration = Duration::from_secs(8);
/// So many clients at once write in turn.
const CLIENTS: [usize; 3] = [1, 64, 500];
/// What they write: as many bytes as etcd's own benchmark.
const VALUE_BYTES: usize = 256;
/// How long half of the updates of a service may take at most if one client makes them, in milliseconds.
const UPDATE_MS_MAX: f64 = 2.0;

/// What came of one kind of write.
struct Line {
    what: &'static str,
    clients: usize,
    each_second: f64,
}

fn main() -> Result<ExitCode> {
    // `cargo test --benches` runs this too.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(ExitCode::SUCCESS);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    println!("{:>28} {:>8} {:>9} {:>9} {:>9}", "", "clients", "writes/s", "p50 ms", "p99 ms");
    let only = std::env::var("SHOAL_ONLY").unwrap_or_default();
    let cluster = TestCluster::start(3, 0)?;
    let (mut goals, mut ours) = (Goals::default(), Vec::new());
    if only != "etcd" {
        ours = measure_shoal(&runtime, &cluster, &mut goals)?;
    }
    if only != "shoal" {
        measure_etcd(&runtime, &cluster, &ours, &mut goals)?;
    }
    Ok(goals.outcome())
}

fn measure_shoal(runtime: &Runtime, cluster: &TestCluster, goals: &mut Goals) -> Result<Vec<Line>> {
    let socket = cluster.node("m1").socket();
    let mut lines = Vec::new();
    for (kind, what) in
        [(Kind::Service, "Shoal: a service is updated"), (Kind::Config, "Shoal: a config is replaced")]
    {
        let most = CLIENTS.into_iter().max().unwrap_or_default();
        let mut writers = runtime.block_on(shoal::writers(&socket, kind, most))?;
        for clients in CLIENTS {
            let figures = runtime.block_on(closed_loop(&mut writers[..clients], MEASURED))?;
            print(what, clients, &figures);
            if matches!(kind, Kind::Service) && clients == 1 {
                let median = figures.median.as_secs_f64() * 1e3;
                let goal = goals.at_most(median, UPDATE_MS_MAX);
                println!("{:>28} p50 ({goal})", "");
            }
            lines.push(Line { what, clients, each_second: figures.each_second });
        }
    }
    Ok(lines)
}

/// Puts etcd in the managers' places.
fn measure_etcd(runtime: &Runtime, cluster: &TestCluster, ours: &[Line], goals: &mut Goals) -> Result<()> {
    for name in cluster.names() {
        cluster.on(cluster.node(&name).kill())?;
    }
    for (tls, what) in [(false, "etcd: a key is put"), (true, "etcd with TLS: a key is put")] {
        let Some(etcd) = runtime.block_on(Etcd::start(cluster, tls))? else {
            println!("etcd is not installed: nothing to compare with");
            return Ok(());
        };
        for clients in CLIENTS {
            let mut writers = runtime.block_on(etcd.writers(clients))?;
            let figures = runtime.block_on(closed_loop(&mut writers, MEASURED))?;
            print(what, clients, &figures);
            // Managers have TLS as well.
            for line in ours.iter().filter(|line| tls && line.clients == clients) {
                compare(line, figures.each_second, goals);
            }
        }
    }
    Ok(())
}

/// Says what part of etcd's writes ours are.
fn compare(Line { what, clients, each_second }: &Line, etcds: f64, goals: &mut Goals) {
    let part = each_second / etcds;
    let goal = goals.at_least(part, 1.0);
    println!("{what:>28} {clients:>8} {part:>9.2} of that ({goal})");
}

fn print(what: &str, clients: usize, figures: &Figures) {
    let Figures { each_second, median, slowest } = figures;
    println!(
        "{what:>28} {clients:>8} {each_second:>9.0} {:>9.2} {:>9.2}",
        median.as_secs_f64() * 1e3,
        slowest.as_secs_f64() * 1e3
    );
}
