//! Nodes that can't use their ledger any more.

use anyhow::{Context, Result, ensure};
use std::fs;
use tests::cluster::{SOON, TestCluster};

/// Runs a service on the worker.
fn create(cluster: &TestCluster, name: &str, options: &[&str]) -> Result<String> {
    let create = ["service", "create", "-q", "--name", name, "--constraint", "node.hostname==w1"];
    cluster.shoal(&[&create[..], options, &["test:1"]].concat())
}

#[test]
fn an_agent_that_fails_is_started_again_by_itself_and_finds_its_containers() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.tolerate_slow_restarts()?;
    create(&cluster, "stays", &[])?;
    create(&cluster, "goes", &[])?;
    let before = cluster.processes("m1", "stays")?;
    ensure!(before.len() == 1, "{before:?}");
    // No database is written to while there is anything.
    let foreign = cluster.node("w1").data_dir().join("ledger.sealed/sled/blobs/foreign");
    fs::write(&foreign, "")?;
    cluster.shoal(&["service", "rm", "goes"])?;
    cluster.wait_until("it says what is wrong", SOON, || {
        Ok(cluster.shoal_on("w1", &["info"])?.contains("ledger.sealed/sled/blobs"))
    })?;
    fs::remove_file(&foreign)?;
    cluster.wait_until("it does its work again", SOON, || Ok(cluster.containers_running("w1")? == 1))?;
    ensure!(cluster.processes("m1", "stays")? == before, "its container was replaced");
    cluster.finish()
}

/// Whether a process runs. One that has ended may not have been collected yet.
fn lives(pid: i32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|words| !words.is_empty())
}

/// Has a node start with a damaged ledger, and waits until it says so.
fn damage(cluster: &TestCluster, name: &str) -> Result<()> {
    let node = cluster.node(name);
    cluster.on(node.kill())?;
    fs::remove_file(node.data_dir().join("ledger.sealed/journal"))?;
    cluster.on(node.start())?;
    cluster.wait_until("it says what is wrong", SOON, || {
        Ok(cluster.shoal_on(name, &["info"])?.contains("ledger.sealed` is corrupt"))
    })
}

#[test]
fn a_damaged_ledger_can_be_moved_away_as_its_node_says_and_the_cluster_is_kept() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", "test:1"])?;
    let before = *cluster.processes("m1", "app")?.values().next().context("it runs")?;
    damage(&cluster, "m1")?;
    let said = cluster.shoal(&["info"])?;
    ensure!(
        said.contains("move the database directory away") && said.contains("removes its containers"),
        "{said}"
    );
    fs::rename(cluster.node("m1").data_dir().join("ledger.sealed"), cluster.dir().join("away"))?;
    cluster.wait_until("its task is replaced", SOON, || {
        Ok(cluster.processes("m1", "app")?.values().any(|pid| *pid != before))
    })?;
    ensure!(!lives(before), "its container runs on");
    cluster.finish()
}

#[test]
fn a_node_with_a_damaged_ledger_ends_its_containers_when_it_leaves_and_can_join_again() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    create(&cluster, "db", &["--mount", "source=data,target=/data"])?;
    let pid = *cluster.processes("m1", "db")?.values().next().context("it runs")?;
    damage(&cluster, "w1")?;
    ensure!(lives(pid), "its container has ended");
    let refused = cluster.refused_on("w1", &["volume", "rm", "--force", "data"])?;
    ensure!(refused.contains("cannot check which containers use the volume"), "{refused}");

    cluster.shoal_on("w1", &["swarm", "leave", "--force"])?;
    ensure!(!lives(pid), "its container runs on, and its volume is nobody's");
    cluster.shoal_on("w1", &["volume", "rm", "data"])?;
    cluster.shoal(&["node", "rm", "--force", "w1"])?;
    let token = cluster.shoal(&["swarm", "join-token", "-q", "worker"])?;
    let addr = format!("{}:2377", cluster.node("m1").addr());
    cluster.shoal_on("w1", &["swarm", "join", "--token", token.trim(), &addr])?;
    // The node rejoined without the volume, so the task waits until its data is given up.
    cluster.shoal(&["service", "leave-data", "db"])?;
    cluster.wait_until("it runs there again", SOON, || Ok(cluster.running("db")?.len() == 1))?;
    cluster.finish()
}
