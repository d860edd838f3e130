//! A manager that is down for long: an eligible worker takes its place.

use super::{become_so, is_now};
use anyhow::{Result, ensure};
use proto::model::Role;
use tests::cluster::TestCluster;

#[test]
fn a_manager_that_is_down_is_replaced_by_an_eligible_worker() -> Result<()> {
    let cluster = TestCluster::start(3, 2)?;
    let said = cluster.refused(&["swarm", "update", "--replace-managers-after", "1s"])?;
    ensure!(said.contains("must be at least 10s"), "{said}");
    cluster.shoal(&["swarm", "update", "--replace-managers-after", "10s"])?;
    cluster.shoal(&["node", "update", "--label-add", "shoal.manager=eligible", "w2"])?;
    let events = cluster.spawn("m1", &["events", "--filter", "type=node"])?;

    cluster.on(cluster.node("m3").power_off())?;
    let managers = [("m1", "Ready Reachable"), ("m2", "Ready Reachable")];
    let replaced = [&managers[..], &[("m3", "Down"), ("w1", "Ready"), ("w2", "Ready Reachable")]].concat();
    become_so(&cluster, "m1", &replaced)?;
    is_now(&cluster, "w2", Role::Manager)?;
    let message = cluster.shoal(&["node", "inspect", "--format", "{{.Status.Message}}", "m3"])?;
    ensure!(message.trim() == "was down for 10s, so w2 was promoted to replace it", "{message}");

    // It is one of three indeed: one more may go.
    cluster.on(cluster.node("m2").kill())?;
    cluster.wait_until("the two agree on a change", tests::cluster::SOON, || {
        cluster.shoal_on("w2", &["network", "create", "agreed"])?;
        Ok(true)
    })?;
    cluster.on(cluster.node("m2").start())?;
    cluster.on(cluster.node("m3").start())?;
    let back = [&managers[..], &[("m3", "Ready"), ("w1", "Ready"), ("w2", "Ready Reachable")]].concat();
    become_so(&cluster, "m1", &back)?;
    is_now(&cluster, "m3", Role::Worker)?;
    let said = ended(events)?;
    ensure!(said.contains("role.new=manager") && said.contains("to replace manager m3"), "{said}");
    cluster.finish()
}

/// What a command has said by now, which is ended.
fn ended(mut command: std::process::Child) -> Result<String> {
    command.kill()?;
    Ok(String::from_utf8(command.wait_with_output()?.stdout)?)
}

#[test]
fn a_reinstalled_manager_replaces_its_old_member() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    let node = cluster.node("m3");
    let old = cluster.shoal(&["node", "inspect", "--format", "{{.ID}}", "m3"])?;
    cluster.on(node.power_off())?;
    std::fs::remove_dir_all(node.data_dir())?;
    cluster.on(node.start())?;
    crate::shop::forget_neighbors(&cluster)?;
    cluster.join("m3", "m1", "manager")?;
    ensure!(
        cluster.shoal(&["node", "inspect", "--format", "{{.Spec.Role}}", old.trim()])?.trim() == "worker"
    );

    cluster.on(cluster.node("m2").kill())?;
    cluster.wait_until("two of three have a quorum", tests::cluster::SOON, || {
        cluster.shoal(&["network", "create", "agreed"])?;
        Ok(true)
    })?;
    cluster.on(cluster.node("m2").start())?;
    cluster.finish()
}
