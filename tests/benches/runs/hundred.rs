//! How long a service of a hundred tasks takes on one node, from the command until the manager knows that all of them run.

use crate::IMAGE;
use anyhow::Result;
use proto::testing::Goals;
use std::{
    thread::sleep,
    time::{Duration, Instant},
};
use tests::cluster::{SOON, TestCluster};

const TASKS: usize = 100;
const ROUNDS: usize = 5;
const GOAL_MS: f64 = 2000.0;
/// Between two looks, each of which takes the processors from the node for a moment.
const PAUSE: Duration = Duration::from_millis(150);

/// Prints it.
pub fn measure(cluster: &TestCluster, goals: &mut Goals) -> Result<()> {
    let replicas = TASKS.to_string();
    let create =
        ["service", "create", "-d", "--name", "many", "--stop-signal", "KILL", "--replicas", &replicas];
    let all = format!("{TASKS}/{TASKS}");
    let mut taken = Vec::new();
    for _ in 0..ROUNDS {
        let begun = Instant::now();
        cluster.shoal(&[&create[..], &[IMAGE, "sleep", "1000000"]].concat())?;
        while cluster.shoal(&["service", "ls", "--format", "{{.Replicas}}"])?.trim() != all {
            anyhow::ensure!(begun.elapsed() < SOON, "they do not run after {SOON:?}");
            sleep(PAUSE);
        }
        taken.push(begun.elapsed());
        cluster.shoal(&["service", "rm", "many"])?;
        cluster.wait_until("they are gone", SOON, || Ok(cluster.containers_running("m1")? == 0))?;
        // The kernel removes their networks afterwards.
        sleep(Duration::from_secs(3));
    }
    let median = crate::print("100 tasks on one node, with networks", taken);
    println!("{:>40} {}", "in milliseconds", goals.at_most(median.as_secs_f64() * 1e3, GOAL_MS));
    Ok(())
}
