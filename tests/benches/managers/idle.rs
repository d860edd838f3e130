//! Memory and processor time of managers and workers that have nothing to do.

use anyhow::Result;
use proto::testing::Goals;
use std::{thread::sleep, time::Duration};
use tests::cluster::TestCluster;

/// What a new cluster does at first is over by then, and its leader is calm.
const SETTLED: Duration = Duration::from_secs(40);
/// How long their time is counted: with all that they do once a minute.
const MEASURED: Duration = Duration::from_secs(60);
/// What a node's daemon may take of a core, in percent.
const PERCENT_MAX: f64 = 0.3;
/// Limit of its private memory (`RssAnon`), in MiB, on a manager and on a worker.
const PRIVATE_MAX: [f64; 2] = [40.0, 20.0];
/// A worker may have so much more for each container, its shim included, in MiB.
const EACH_CONTAINER_MAX: f64 = 1.0;
/// How many containers the workers get.
const CONTAINERS: [(&str, u32); 2] = [("w1", 1), ("w2", 50)];

pub fn measure(cluster: &TestCluster, goals: &mut Goals) -> Result<()> {
    sleep(SETTLED);
    let names = cluster.names();
    let before = names.iter().map(|name| cluster.processor_time(name)).collect::<Result<Vec<_>>>()?;
    sleep(MEASURED);
    for (name, before) in names.iter().zip(before) {
        let taken = cluster.processor_time(name)? - before;
        let percent = taken.div_duration_f64(MEASURED) * 100.0;
        let private = cluster.memory_mib(name, "RssAnon")?;
        let [of_manager, of_worker] = PRIVATE_MAX;
        let private_max = if name.starts_with('m') { of_manager } else { of_worker };
        println!(
            "idle {name}: {percent:.2} % of a core ({}), {private} MiB private ({})",
            goals.at_most(percent, PERCENT_MAX),
            goals.at_most(private as f64, private_max)
        );
    }
    Ok(())
}

/// Workers whose containers run and do nothing.
pub fn measure_with_containers(cluster: &TestCluster, goals: &mut Goals) -> Result<()> {
    cluster.load_busybox()?;
    for (name, count) in CONTAINERS {
        let (replicas, there) = (count.to_string(), format!("node.hostname=={name}"));
        let create = ["service", "create", "-q", "--name", name, "--replicas", &replicas];
        cluster.shoal(&[&create[..], &["--constraint", &there, "test:1"]].concat())?;
    }
    for (name, count) in CONTAINERS {
        let (private, shims) =
            (cluster.memory_mib(name, "RssAnon")?, cluster.shims_kib(name)? as f64 / 1024.0);
        let [_, alone] = PRIVATE_MAX;
        let goal = goals.at_most(private as f64 + shims, alone + f64::from(count) * EACH_CONTAINER_MAX);
        println!(
            "{name} with {count} containers: {private} MiB private, shims {shims:.1} MiB (together {goal})"
        );
    }
    CONTAINERS.iter().try_for_each(|(name, _)| cluster.shoal(&["service", "rm", name]).map(drop))
}
