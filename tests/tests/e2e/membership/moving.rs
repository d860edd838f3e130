//! Managers that have another address than before: one while the others are there, and all at once.

use super::{become_so, nodes};
use anyhow::{Context, Result, ensure};
use std::{fs, net::Ipv4Addr, path::PathBuf, process::Command};
use tempfile::TempDir;
use tests::cluster::{SOON, TestCluster};

/// A cluster whose daemons read a file of settings, which is empty at first.
fn start(managers: u8, workers: u8) -> Result<(TestCluster, TempDir, PathBuf)> {
    let dir = tempfile::tempdir()?;
    let settings = dir.path().join("config.toml");
    fs::write(&settings, "")?;
    let args = ["--config", settings.to_str().context("a path of text")?];
    Ok((TestCluster::start_with(managers, workers, &args)?, dir, settings))
}

/// The address that a node moves to, of the same network.
fn elsewhere(cluster: &TestCluster, node: &str, by: u8) -> Ipv4Addr {
    let [a, b, c, last] = cluster.node(node).addr().octets();
    Ipv4Addr::new(a, b, c, last + by)
}

/// Gives a node's link another address in the place of the one it has, as DHCP may.
fn move_to(cluster: &TestCluster, node: &str, from: Ipv4Addr, to: Ipv4Addr) -> Result<()> {
    let [a, b, c, _] = to.octets();
    let steps = [
        format!("addr del {from}/24 dev eth0"),
        format!("addr add {to}/24 dev eth0"),
        format!("route replace default via {a}.{b}.{c}.1"),
    ];
    for step in steps {
        let words = step.clone();
        let run = move || Command::new("ip").args(words.split(' ')).status();
        let status = cluster.on(cluster.node(node).exec_in_netns(run))?.context("ip can't be run")?;
        ensure!(status.success(), "ip {step}");
    }
    Ok(())
}

/// Where a manager is for another one.
fn place(cluster: &TestCluster, via: &str, node: &str) -> Result<String> {
    let format = "{{.ManagerStatus.Addr}} {{.ManagerStatus.Reachability}}";
    Ok(cluster.shoal_on(via, &["node", "inspect", "--format", format, node])?.trim().to_owned())
}

/// The managers that a node remembers.
fn remembered(cluster: &TestCluster, node: &str) -> Result<String> {
    cluster.shoal_on(node, &["info", "--format", "{{json .Swarm.RemoteManagers}}"])
}

fn restart(cluster: &TestCluster, node: &str) -> Result<()> {
    cluster.on(cluster.node(node).kill())?;
    cluster.on(cluster.node(node).start())
}

#[test]
fn a_manager_that_moves_keeps_its_place_and_everybody_learns_where_it_is() -> Result<()> {
    let (cluster, _dir, settings) = start(3, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", "--mode", "global", "test:1"])?;
    let before = cluster.processes("m1", "app")?;
    let (old, new, last) =
        (cluster.node("m3").addr(), elsewhere(&cluster, "m3", 100), elsewhere(&cluster, "m3", 120));

    fs::write(&settings, "advertise-addr = \"eth0\"\n")?;
    cluster.tolerate_slow_restarts()?;
    cluster.on(cluster.node("m3").kill())?;
    move_to(&cluster, "m3", old, new)?;
    cluster.on(cluster.node("m3").start())?;
    cluster.wait_until("the others reach it at its new address", SOON, || {
        Ok(place(&cluster, "m1", "m3")? == format!("{new}:2377 reachable"))
    })?;
    cluster.wait_until("the worker knows", SOON, || {
        let known = remembered(&cluster, "w1")?;
        Ok(known.contains(&new.to_string()) && !known.contains(&format!("{old}:")))
    })?;
    // It votes: without m2 it is needed for every change.
    cluster.on(cluster.node("m2").kill())?;
    cluster.wait_until("the two agree on a change", SOON, || {
        cluster.shoal_on("m3", &["node", "update", "--label-add", "agreed=yes", "m1"])?;
        Ok(true)
    })?;

    // Once more, while it runs and no majority is there without it, so that nobody can write its address down.
    move_to(&cluster, "m3", new, last)?;
    cluster.wait_until("m1 reaches it again", SOON, || {
        Ok(place(&cluster, "m1", "m3")? == format!("{last}:2377 reachable"))
    })?;
    // The worker's session may use the vanished address, which it notices only after three of the long heartbeat periods.
    cluster.on(cluster.node("w1").kill())?;
    cluster.on(cluster.node("w1").start())?;
    cluster.on(cluster.node("m2").start())?;
    become_so(
        &cluster,
        "m2",
        &[("m1", "Ready Reachable"), ("m2", "Ready Reachable"), ("m3", "Ready Reachable"), ("w1", "Ready")],
    )?;
    ensure!(cluster.processes("m1", "app")? == before, "containers were touched");
    cluster.finish()
}

#[test]
fn managers_that_all_move_at_once_are_found_where_people_say() -> Result<()> {
    let (cluster, _dir, settings) = start(3, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", "--mode", "global", "test:1"])?;
    let before = cluster.processes("m1", "app")?;
    let managers = ["m1", "m2", "m3"];
    managers.iter().try_for_each(|node| cluster.on(cluster.node(node).kill()))?;
    let new = managers.map(|node| elsewhere(&cluster, node, 100));
    for (node, to) in managers.iter().zip(new) {
        move_to(&cluster, node, cluster.node(node).addr(), to)?;
    }
    let places = new.map(|addr| format!("\"{addr}\"")).join(", ");
    fs::write(&settings, format!("advertise-addr = \"eth0\"\nmanager-addrs = [{places}]\n"))?;
    managers.iter().try_for_each(|node| cluster.on(cluster.node(node).start()))?;
    restart(&cluster, "w1")?;
    for (node, addr) in managers.iter().zip(new) {
        cluster.wait_until(&format!("{node} is reached at its new address"), SOON, || {
            Ok(place(&cluster, "m1", node)?.starts_with(&format!("{addr}:2377 reachable")))
        })?;
    }
    cluster.wait_until("all nodes are there", SOON, || {
        let nodes = nodes(&cluster, "m2")?;
        Ok(nodes.len() == 4 && nodes.values().all(|status| status.starts_with("Ready")))
    })?;
    ensure!(cluster.processes("m1", "app")? == before, "containers were touched");
    // What people said is needed once only.
    fs::write(&settings, "")?;
    managers.iter().try_for_each(|node| restart(&cluster, node))?;
    cluster.wait_until("they find each other by themselves", SOON, || {
        cluster.shoal(&["network", "create", "after"])?;
        Ok(true)
    })?;
    cluster.finish()
}
