//! How many changes three managers take in a second, each on the disks of two before it is acknowledged, beside etcd with TLS
//! between its members, as managers have. They take turns: a shared machine is a fifth faster in one minute than in the next.
//!
//! `cargo build --release -p ctl && cargo bench -p tests --bench writes`, as root, on a machine
//! that does nothing else. etcd's lines need the program `etcd`. With `SHOAL_GOALS=1` it fails if a goal is missed.

mod closed_loop;
mod etcd;
mod shoal;

use anyhow::Result;
use closed_loop::Writes;
use etcd::Etcd;
use proto::testing::Goals;
use shoal::Kind;
use std::{path::Path, process::ExitCode, time::Duration};
use tests::cluster::TestCluster;

/// How many turns each kind of write has, and how long each goes on.
const TURNS: usize = 6;
const TURN: Duration = Duration::from_secs(2);
/// So many clients write at once.
const CLIENTS: [usize; 3] = [1, 64, 500];
/// What they write: as many bytes as etcd's own benchmark.
const VALUE_BYTES: usize = 256;
/// How long half of the updates of a service may take at most if one client makes them, in milliseconds.
const UPDATE_MS_MAX: f64 = 2.0;

fn main() -> Result<ExitCode> {
    // `cargo test --benches` runs this too.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(ExitCode::SUCCESS);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let cluster = TestCluster::start(3, 0)?;
    let etcd = runtime.block_on(Etcd::start(&cluster))?;
    if etcd.is_none() {
        println!("etcd is not installed: nothing to compare with");
    }
    Ok(runtime.block_on(measure(&cluster.node("m1").socket(), etcd.as_ref()))?.outcome())
}

async fn measure(socket: &Path, etcd: Option<&Etcd>) -> Result<Goals> {
    let most = CLIENTS.into_iter().max().unwrap_or_default();
    let mut of_services = shoal::writers(socket, Kind::Service, most).await?;
    let mut of_configs = shoal::writers(socket, Kind::Config, most).await?;
    let mut of_keys = match etcd {
        Some(etcd) => Some(etcd.writers(most).await?),
        None => None,
    };
    let mut goals = Goals::default();
    println!("{:>28} {:>8} {:>9} {:>9} {:>9}", "", "clients", "writes/s", "p50 ms", "p99 ms");
    for clients in CLIENTS {
        let [mut services, mut configs, mut keys] = [(); 3].map(|()| Writes::default());
        for _ in 0..TURNS {
            services.turn(&mut of_services[..clients], TURN).await?;
            configs.turn(&mut of_configs[..clients], TURN).await?;
            if let Some(of_keys) = &mut of_keys {
                keys.turn(&mut of_keys[..clients], TURN).await?;
            }
        }
        let ours = [("Shoal: a service is updated", &services), ("Shoal: a config is replaced", &configs)];
        for (what, writes) in ours.into_iter().chain(etcd.map(|_| ("etcd: a key is put", &keys))) {
            let (each_second, median, slowest) = (writes.each_second(), writes.ms(50)?, writes.ms(99)?);
            println!("{what:>28} {clients:>8} {each_second:>9.0} {median:>9.2} {slowest:>9.2}");
        }
        for (what, writes) in ours.into_iter().filter(|_| etcd.is_some()) {
            let part = writes.each_second() / keys.each_second();
            println!("{what:>28} {clients:>8} {part:>9.2} of etcd's ({})", goals.at_least(part, 1.0));
        }
        if clients == 1 {
            println!("{:>28} p50 of an update ({})", "", goals.at_most(services.ms(50)?, UPDATE_MS_MAX));
        }
    }
    Ok(goals)
}
