//! How long a service of a hundred tasks takes on one node, from the command until the manager knows that all of them run.

use crate::IMAGE;
use anyhow::{Context, Result};
use dev_cluster::Client;
use proto::{
    testing::Goals,
    wire::{TaskState, WatchServiceRequest},
};
use std::{
    collections::BTreeSet,
    thread::sleep,
    time::{Duration, Instant},
};
use tests::cluster::{SOON, TestCluster};
use tokio::time::timeout;

const TASKS: usize = 100;
const ROUNDS: usize = 5;
const GOAL_MS: f64 = 2000.0;

/// Prints it.
pub fn measure(cluster: &TestCluster, goals: &mut Goals) -> Result<()> {
    let replicas = TASKS.to_string();
    let create =
        ["service", "create", "-d", "--name", "many", "--stop-signal", "KILL", "--replicas", &replicas];
    let mut taken = Vec::new();
    for _ in 0..ROUNDS {
        let begun = Instant::now();
        cluster.shoal(&[&create[..], &[IMAGE, "sleep", "1000000"]].concat())?;
        cluster.call(async { timeout(SOON, until_all_run(cluster)).await.context("they do not run")? })?;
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

/// Watches the service, as `service create` does without `-d`.
async fn until_all_run(cluster: &TestCluster) -> Result<()> {
    let mut control = Client::connect(&cluster.node("m1").socket()).await?.control();
    let request = WatchServiceRequest { service: "many".to_owned(), only_news: true };
    let mut views = control.watch_service(request).await?.into_inner();
    let mut running = BTreeSet::new();
    while running.len() < TASKS {
        for task in views.message().await?.context("the watch has ended")?.tasks {
            match task.status.is_some_and(|status| status.state() == TaskState::Running) {
                true => running.insert(task.id),
                false => running.remove(&task.id),
            };
        }
    }
    Ok(())
}
