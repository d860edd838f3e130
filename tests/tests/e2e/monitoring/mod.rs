//! Alerts, past logs, the access log and load history.

mod history;
mod incidents;
mod logs;
mod quorum;
pub(crate) mod receivers;

use crate::routes::{await_nodes, shoal};
use anyhow::{Context, Result};
use std::process::Child;
use tests::cluster::{SOON, TestCluster};

/// A process that is killed when this is dropped.
pub(crate) struct Background(Child);

impl Drop for Background {
    fn drop(&mut self) {
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("cannot stop process {}: {error}", self.0.id());
        }
    }
}

/// Forms a cluster of three managers, with the alerts about each of them silenced.
fn form_cluster(cluster: &TestCluster) -> Result<()> {
    cluster.init("m2")?;
    cluster.join("m1", "m2", "manager")?;
    cluster.join("m3", "m2", "manager")?;
    await_nodes(cluster)?;
    cluster.ignore_machine_load()?;
    // Under load, a node can be unresponsive for longer than the delay.
    for node in cluster.names() {
        shoal(cluster, &format!("alert silence --for 1h {node}"))?;
    }
    Ok(())
}

fn leader_via(cluster: &TestCluster, manager: &str) -> Result<String> {
    let nodes = cluster.shoal_on(manager, &["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"])?;
    Ok(nodes.lines().find_map(|line| line.strip_suffix(" Leader")).context("no leader")?.to_owned())
}

/// Kills the leader's daemon, and waits until `survivor` reports another leader.
fn kill_leader(cluster: &TestCluster, leader: &str, survivor: &str) -> Result<()> {
    cluster.on(cluster.node(leader).kill())?;
    cluster.wait_until("another manager leads", SOON, || Ok(leader_via(cluster, survivor)? != leader))
}
