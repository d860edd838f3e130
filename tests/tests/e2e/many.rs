//! Hundreds of containers beside each other on one node: all of them run, and nothing is left of those that go.
//!
//! There are a hundred unless `SHOAL_MANY` says otherwise. Prints what they take:
//!
//! ```text
//! SHOAL_MANY=500 cargo test -p tests --test e2e many:: -- --nocapture
//! ```

use anyhow::{Context, Result, ensure};
use std::{
    collections::BTreeMap,
    fs,
    time::{Duration, Instant},
};
use tests::{
    cluster::{SOON, TestCluster},
    soak::Measure,
};

/// How many there are in CI.
const USUAL: u32 = 100;
/// How long each may take where other tests run at the same time.
const EACH: Duration = Duration::from_millis(500);

/// What the kernel holds for a node's containers.
fn held(cluster: &TestCluster) -> Result<BTreeMap<Measure, u64>> {
    let of_containers = [Measure::Processes, Measure::Mounts, Measure::Links, Measure::Cgroups];
    let used = cluster.footprint("m1")?.used;
    Ok(used.into_iter().filter(|(measure, _)| of_containers.contains(measure)).collect())
}

/// What this machine could still give to programs, in KiB.
fn available_kib() -> Result<i64> {
    let memory = fs::read_to_string("/proc/meminfo")?;
    let line = memory.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    Ok(line.context("no MemAvailable")?.trim().trim_end_matches(" kB").parse()?)
}

#[test]
fn many_containers_run_beside_each_other_and_leave_nothing_behind() -> Result<()> {
    let count = match std::env::var("SHOAL_MANY") {
        Ok(count) => count.parse().context("SHOAL_MANY")?,
        Err(_) => USUAL,
    };
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_example("1")?;
    cluster.shoal(&["service", "create", "-q", "--name", "many", "example:1"])?;
    // What the first container has made for all stays.
    let of_one = held(&cluster)?;
    let longest = SOON + EACH * count;
    let scale = |to: u32| {
        cluster.shoal(&["service", "scale", "-d", &format!("many={to}")])?;
        cluster.wait_until(&format!("{to} containers run"), longest, || {
            Ok(cluster.running("many")?.len() == to as usize && cluster.containers_running("m1")? == to)
        })
    };

    let (begun, available) = (Instant::now(), available_kib()?);
    scale(count)?;
    let (took, taken) = (begun.elapsed(), available - available_kib()?);
    println!(
        "{count} containers run after {:.1} s; each takes {} KiB of the machine's memory; their daemon has {} MiB",
        took.as_secs_f64(),
        taken / i64::from(count),
        cluster.memory_mib("m1", "RssAnon")?
    );
    let tasks = cluster.shoal(&["service", "ps", "--format", "{{.Name}} {{.CurrentState}}", "many"])?;
    let others: Vec<&str> = tasks.lines().filter(|task| !task.contains(" Running ")).collect();
    ensure!(others.is_empty(), "some have failed: {others:?}");

    scale(1)?;
    cluster.wait_until("nothing is left of the others", longest, || {
        let left = held(&cluster)?;
        ensure!(left == of_one, "there is {left:?} instead of {of_one:?}");
        Ok(true)
    })?;
    cluster.finish()
}
