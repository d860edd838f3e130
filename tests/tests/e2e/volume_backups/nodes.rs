//! A leader that dies during a move, and a node that returns after its volume was restored elsewhere.

use super::{app::App, data_dir, spawn};
use crate::routes::{await_nodes, await_output, rejected, shoal};
use anyhow::{Context, Result, ensure};
use std::{fs, path::Path};
use tests::cluster::TestCluster;

#[test]
fn a_move_outlives_its_leader_and_a_returning_node_gives_up_its_copy() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    shoal(&cluster, "swarm update --dispatcher-heartbeat 3s")?;
    let managers = shoal(&cluster, "node ls --format {{.Hostname}}={{.ManagerStatus}}")?;
    let leader =
        managers.lines().find_map(|line| line.strip_suffix("=Leader")).context("there is no leader")?;
    // The target is never m1, which the commands go to.
    let followers = Vec::from_iter(["m1", "m2", "m3"].into_iter().filter(|name| *name != leader));
    let (source, target) = (followers[0], followers[1]);
    let app = App::start(&cluster, source)?;
    kill_the_leader_in_the_final_pass(&app, leader, source, target)?;
    restore_during_a_partition(&app, target, leader)?;
    cluster.finish()
}

fn kill_the_leader_in_the_final_pass(app: &App<'_>, leader: &str, source: &str, target: &str) -> Result<()> {
    let (cluster, pid, mut gate) = (app.cluster, app.pid()?, app.gate(source)?);
    let command = format!("volume move app_data {target}");
    let client = spawn(cluster, source, &command)?;
    gate.await_reader()?;
    app.write("second")?;
    while is_running(pid) {
        gate.await_next_reader()?;
    }
    cluster.on(cluster.node(leader).kill())?;
    drop(gate);
    let output = client.wait_with_output()?;
    cluster.on(cluster.node(leader).start())?;
    await_nodes(cluster)?;
    // The new leader either resumes the move, or fails it and restarts the service.
    if !output.status.success() {
        app.await_note(source, "second").with_context(|| format!("{output:?}"))?;
        shoal(cluster, &command)?;
    }
    app.await_note(target, "second")?;
    app.await_copy(source, "app_data.moved-", "second")
}

fn restore_during_a_partition(app: &App<'_>, lost: &str, other: &str) -> Result<()> {
    let (cluster, pid, old_data) = (app.cluster, app.pid()?, data_dir(app.cluster, lost, "app_data"));
    app.snapshot()?;
    cluster.on(cluster.node(lost).cut())?;
    fs::write(old_data.join("note"), "diverged")?;
    let down = format!("{lost}=Down");
    await_output(cluster, "node ls --format {{.Hostname}}={{.Status}}", &[&down])?;
    await_output(cluster, "status", &["last snapshot", "shoal volume restore --node NODE app_data"])?;
    rejected(cluster, "volume restore app_data", "--node")?;
    shoal(cluster, &format!("volume restore --node {other} app_data"))?;
    app.await_note(other, "second")?;

    cluster.on(cluster.node(lost).heal())?;
    await_nodes(cluster)?;
    app.await_copy(lost, "app_data.diverged-", "diverged")?;
    ensure!(!is_running(pid) && !old_data.exists(), "{lost} still has the old task or its volume");
    shoal(cluster, "service update -q --force app_db")?;
    app.await_note(other, "second")
}

pub(super) fn is_running(pid: i32) -> bool {
    Path::new(&format!("/proc/{pid}")).exists()
}
