//! A cluster in which services come and go, nodes are lost and leaders change, for long: what its nodes use of their machines
//! does not grow.
//!
//! By default it runs the fewest rounds that show a growing number of processes, mounts or files. `SHOAL_SOAK=SECONDS` sets a minimum
//! duration: `deploy/check long` sets 60, and growth of memory and disk usage takes about ten minutes to show. Prints the usage:
//!
//! ```text
//! SHOAL_SOAK=1800 cargo test -p tests --test e2e soak:: -- --nocapture
//! ```

use anyhow::{Context, Result, ensure};
use std::{
    fs,
    time::{Duration, Instant},
};
use tests::{
    cluster::{SOON, TestCluster},
    soak::{LOOKS_MIN, Looks},
};

/// How long a node is away: longer than the managers wait for it.
const AWAY: Duration = Duration::from_secs(4);
/// The blobs of the three images: a manifest and a config each, and four layers.
const CATALOG_BLOBS: usize = 10;

/// Does what people do, with everything that a service may have, and removes it all.
fn churn(cluster: &TestCluster, turn: usize) -> Result<()> {
    let shoal = |args: &[&str]| cluster.shoal(args).with_context(|| format!("turn {turn}"));
    let content = cluster.dir().join("content");
    fs::write(&content, format!("content {turn}"))?;
    let content = content.display().to_string();
    shoal(&["network", "create", "passing"])?;
    shoal(&["secret", "create", "passing", &content])?;
    let uses = [
        "--network",
        "passing",
        "--secret",
        "passing",
        "--mount",
        "type=volume,source=passing,target=/data,volume-label=shoal.anywhere=true",
    ];
    let ports = [
        "--publish",
        "9090:8080",
        "--replicas",
        "4",
        "--update-monitor",
        "100ms",
        "--update-parallelism",
        "0",
    ];
    shoal(&[&["service", "create", "-q", "--name", "passing"], &uses[..], &ports, &["example:1"]].concat())?;
    shoal(&["service", "update", "-q", "--image", "example:2", "passing"])?;
    shoal(&["service", "scale", "-q", "passing=1"])?;
    shoal(&["service", "logs", "passing"])?;
    shoal(&["job", "run", "-q", "--wait", "--name", "work", "test:1", "true"])?;
    // What is constant does not hide what fails.
    shoal(&[
        "service",
        "create",
        "-d",
        "--name",
        "failing",
        "--restart-max-attempts",
        "1",
        "test:1",
        "false",
    ])?;
    shoal(&["service", "rm", "passing", "work", "failing"])?;
    Ok(())
}

/// Brings one of the usual faults upon the cluster, and mends it. What a daemon uses is judged only since its last start, so there
/// are `restarts` only in the first half.
fn fault(cluster: &TestCluster, turn: usize, restarts: bool) -> Result<()> {
    match turn % 5 {
        // Its daemon lives on, and has to give up what a leader has.
        0 => {
            let old = leader(cluster, "m1")?;
            let other = if old == "m1" { "m2" } else { "m1" };
            cluster.node(&old).pause()?;
            let replaced =
                cluster.wait_until("another one leads", SOON, || Ok(leader(cluster, other)? != old));
            cluster.node(&old).resume()?;
            replaced?;
        }
        1 => {
            cluster.on(cluster.node("w1").cut())?;
            std::thread::sleep(AWAY);
            cluster.on(cluster.node("w1").heal())?;
        }
        2 if restarts => {
            cluster.on(cluster.node("m3").kill())?;
            cluster.on(cluster.node("m3").start())?;
        }
        3 if restarts => {
            cluster.on(cluster.node("w2").power_off())?;
            cluster.on(cluster.node("w2").start())?;
        }
        _ => {}
    }
    Ok(())
}

fn leader(cluster: &TestCluster, via: &str) -> Result<String> {
    let nodes = cluster.shoal_on(via, &["node", "ls", "--format", "{{.ManagerStatus}} {{.Hostname}}"])?;
    Ok(nodes.lines().find_map(|line| line.strip_prefix("Leader ")).context("no leader")?.to_owned())
}

/// Waits until nothing is left of a turn, and every node does what it always does.
fn rest(cluster: &TestCluster) -> Result<()> {
    let shoal = |args: &[&str]| cluster.shoal(args);
    cluster.wait_until("every node is back", SOON, || {
        let nodes = shoal(&["node", "ls", "--format", "{{.Status}} {{.ManagerStatus}}"])?;
        Ok(nodes.lines().all(|line| line.starts_with("Ready") && !line.ends_with("Unreachable")))
    })?;
    cluster.wait_until("what was passing is gone", SOON, || {
        let left = shoal(&["service", "ls", "--format", "{{.Name}} {{.Replicas}}"])?;
        ensure!(left.trim() == "steady 5/5", "there is {left}");
        Ok(true)
    })?;
    cluster.wait_until("what it used can be removed", SOON, || {
        for noun in ["network", "secret"] {
            let listed = shoal(&[noun, "ls", "--format", "{{.Name}}"])?;
            if listed.lines().any(|name| name == "passing") {
                shoal(&[noun, "rm", "passing"])?;
            }
        }
        Ok(true)
    })?;
    for node in cluster.names() {
        cluster.wait_until("volumes can be removed", SOON, || {
            if cluster.shoal_on(&node, &["volume", "ls", "--format", "{{.Name}}"])?.contains("passing") {
                // A worker does not know whether a service may want it again.
                cluster.shoal_on(&node, &["volume", "rm", "--force", "passing"])?;
            }
            let containers = cluster.containers_running(&node)?;
            ensure!(containers == 1, "{node} has {containers} containers");
            Ok(true)
        })?;
    }
    Ok(())
}

#[test]
fn what_nodes_use_does_not_grow() -> Result<()> {
    let seconds =
        std::env::var("SHOAL_SOAK").map_or(Ok(0), |seconds| seconds.parse()).context("SHOAL_SOAK")?;
    let cluster = TestCluster::start(3, 2)?;
    // An image that a node first fetched late in the run would look like a leak.
    for archive in [tests::images::example("1")?, tests::images::example("2")?, cluster.busybox()?] {
        cluster.load_on(&cluster.names(), &archive)?;
    }
    // So that logs and histories come to their full length soon.
    cluster.shoal(&["swarm", "update", "--snapshot-interval", "100", "--task-history-limit", "1"])?;
    cluster.shoal(&["service", "create", "-q", "--name", "steady", "--mode", "global", "test:1"])?;
    let (begun, mut looks) = (Instant::now(), Looks::default());
    for turn in 0.. {
        if turn >= LOOKS_MIN && begun.elapsed() > Duration::from_secs(seconds) {
            break;
        }
        churn(&cluster, turn)?;
        fault(&cluster, turn, turn < LOOKS_MIN || begun.elapsed() < Duration::from_secs(seconds / 2))?;
        rest(&cluster)?;
        for node in cluster.names() {
            looks.add(&node, cluster.footprint(&node)?);
        }
    }
    println!("{}", looks.table());
    let grown = looks.grown();
    ensure!(grown.is_empty(), "{grown:#?}");
    for node in cluster.names() {
        let blobs = fs::read_dir(cluster.node(&node).data_dir().join("replicas/blobs"));
        let blobs = blobs.map_or(0, Iterator::count);
        ensure!(blobs <= CATALOG_BLOBS, "{node} has {blobs} replicas");
    }
    cluster.finish()
}
