//! The snapshots and restores of a stack whose two volumes are on different nodes.

use super::{data_dir, erase, gate::Gate, nodes::is_running, nodes_of, spawn, succeeded};
use crate::{
    routes::{await_nodes, await_output, printed, rejected, shoal, write},
    shop::forget_neighbors,
};
use anyhow::{Context, Result, ensure};
use std::fs;
use tests::cluster::{SOON, TestCluster};

/// While `/data/count` exists, `first` stores each number and then has `second` store it. So at any instant, they differ by at most 1.
const STACK: &str = r#"
x-common: &common
  image: test:1
  stop_signal: SIGKILL
  environment: [VERSION]
  deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
services:
  first:
    <<: *common
    volumes: ["first:/data"]
    command:
      - sh
      - -c
      - |
        cd /data; n=0
        while [ -z "$$PAUSED" ]; do
          [ -e count ] || { sleep 1; continue; }
          n=$$((n + 1)); echo $$n >new; busybox mv new number
          until echo $$n | busybox nc second 9000 | busybox grep -q ok; do :; done
        done
        sleep 1000000
  second:
    <<: *common
    volumes: ["second:/data"]
    command: [busybox, nc, -ll, -p, "9000", -e, sh, -c, "read n && cd /data && echo $$n >new && busybox mv new number && echo ok"]
volumes: {first: {}, second: {}}
"#;
const SERVICES: [&str; 2] = ["first", "second"];

#[test]
fn a_stack_is_restored_whole_and_cloned_and_outlives_all_its_servers() -> Result<()> {
    let cluster = TestCluster::standalone_with(3, 0, &[])?;
    cluster.init("m1")?;
    ["m2", "m3"].into_iter().try_for_each(|node| cluster.join(node, "m1", "manager"))?;
    await_nodes(&cluster)?;
    shoal(&cluster, "swarm update --dispatcher-heartbeat 5s")?;
    cluster.load_busybox()?;
    deploy(&cluster, "app", "1", &["--snapshot"])?;
    ensure!(nodes_of(&cluster, "app_first")? != nodes_of(&cluster, "app_second")?);
    write_notes(&cluster, "oldest")?;
    let oldest = roll_back_a_release(&cluster).context("a release is rolled back")?;
    clone_under_writes(&cluster).context("the stack is cloned")?;
    kill_a_node_in_the_switch(&cluster, &oldest).context("a node dies during the switch")?;
    replace_all_servers(&cluster, &oldest).context("all servers are replaced")?;
    cluster.finish()
}

fn deploy(cluster: &TestCluster, stack: &str, version: &str, options: &[&str]) -> Result<()> {
    let paused = if stack == "app" { "" } else { ", PAUSED=1" };
    let file =
        write(cluster, "app.yaml", &STACK.replace("[VERSION]", &format!("[VERSION={version}{paused}]")))?;
    cluster.shoal(&[&["stack", "deploy", "-c", &file, stack], options].concat()).map(drop)
}

fn sh(cluster: &TestCluster, service: &str, script: &str) -> Result<String> {
    Ok(cluster.shoal(&["exec", service, "sh", "-ec", &format!("cd /data; {script}")])?.trim().to_owned())
}

fn write_notes(cluster: &TestCluster, note: &str) -> Result<()> {
    SERVICES
        .iter()
        .try_for_each(|it| sh(cluster, &format!("app_{it}"), &format!("echo {note} >note")).map(drop))
}

fn expect_notes(cluster: &TestCluster, note: &str) -> Result<()> {
    for service in SERVICES {
        let mut found = String::new();
        // A node whose session went through a lost manager reconnects first.
        cluster.wait_until(&format!("{service} is reachable"), SOON, || {
            found = sh(cluster, &format!("app_{service}"), "cat note")?;
            Ok(true)
        })?;
        ensure!(found == note, "{service} has the note {found}, not {note}");
    }
    Ok(())
}

/// Returns the ID of the release's snapshot.
fn roll_back_a_release(cluster: &TestCluster) -> Result<String> {
    deploy(cluster, "app", "2", &["--snapshot"])?;
    write_notes(cluster, "migrated")?;
    let id = shoal(cluster, "stack snapshots -q app")?.trim().to_owned();
    let (output, command) =
        (printed(cluster, "stack rollback app")?, format!("stack restore --snapshot {id} app"));
    ensure!(output.contains(&command), "{output}");
    shoal(cluster, &command)?;
    expect_notes(cluster, "oldest")?;
    shoal(cluster, "stack restore --undo app")?;
    expect_notes(cluster, "migrated")?;
    Ok(id)
}

fn clone_under_writes(cluster: &TestCluster) -> Result<()> {
    let number = |service: &str| Ok::<u64, anyhow::Error>(sh(cluster, service, "cat number")?.parse()?);
    rejected(cluster, "stack restore --from app staging", "deploy it first")?;
    deploy(cluster, "staging", "1", &[])?;
    sh(cluster, "app_first", ">count")?;
    cluster.wait_until("the services count", SOON, || Ok(number("app_second")? > 10))?;
    shoal(cluster, "stack snapshot app")?;
    sh(cluster, "app_first", "rm count")?;
    shoal(cluster, "stack restore --from app staging")?;
    let (first, second) = (number("staging_first")?, number("staging_second")?);
    ensure!(second > 10 && [second, second + 1].contains(&first), "the volumes are at {first} and {second}");
    shoal(cluster, "stack restore --undo staging")?;
    ensure!(sh(cluster, "staging_second", "ls")?.is_empty(), "the undo did not empty the volume again");
    shoal(cluster, "stack rm --volumes --force staging").map(drop)
}

/// Kills the leader and the node of one volume, after the other volume has switched.
fn kill_a_node_in_the_switch(cluster: &TestCluster, snapshot: &str) -> Result<()> {
    let managers = shoal(cluster, "node ls --format {{.Hostname}}={{.ManagerStatus}}")?;
    let leader = managers.lines().find_map(|it| it.strip_suffix("=Leader")).context("there is no leader")?;
    let node_of = |volume: &str| Ok::<_, anyhow::Error>(nodes_of(cluster, volume)?.remove(0));
    let (mut blocked, mut other) = ("app_first", "app_second");
    if node_of(other)? == leader {
        (blocked, other) = (other, blocked);
    } else if node_of(blocked)? != leader {
        shoal(cluster, &format!("volume move {blocked} {leader}"))?;
    }
    let (survivor, pid) = (node_of(other)?, cluster.container(blocked)?.pid);
    // Staging and committing both read the mark of the last commit.
    let mut gate = Gate::watch(data_dir(cluster, leader, blocked).with_file_name("commit.json"))?;
    let client = spawn(cluster, &survivor, &format!("stack restore --snapshot {snapshot} app"))?;
    gate.await_reader()?;
    while is_running(pid) {
        gate.await_next_reader()?;
    }
    let note = |node: &str, volume: &str| fs::read_to_string(data_dir(cluster, node, volume).join("note"));
    cluster.wait_until(
        "the other volume has switched",
        SOON,
        || Ok(note(&survivor, other)? == "oldest\n"),
    )?;
    cluster.on(cluster.node(leader).kill())?;
    drop(gate);
    cluster.wait_until("the node is down", SOON, || {
        let nodes = cluster.shoal_on(&survivor, &["node", "ls", "--format", "{{.Hostname}}={{.Status}}"])?;
        Ok(nodes.contains(&format!("{leader}=Down")))
    })?;
    ensure!(note(leader, blocked)? == "migrated\n" && cluster.running_via(&survivor, other)?.is_empty());
    cluster.on(cluster.node(leader).start())?;
    succeeded(cluster, client.wait_with_output()?)?;
    await_nodes(cluster)?;
    expect_notes(cluster, "oldest")
}

/// Drains and erases each node in turn, and joins it again as a new one.
fn replace_all_servers(cluster: &TestCluster, oldest: &str) -> Result<()> {
    write_notes(cluster, "newest")?;
    for (node, other) in [("m2", "m1"), ("m3", "m1"), ("m1", "m2")] {
        cluster.shoal_on(other, &["node", "drain", "--move-volumes", node])?;
        let copies = cluster
            .shoal_on(other, &["volume", "snapshot", "ls", "--format", "{{.ID}} {{.Volume}} {{.Copies}}"])?;
        let elsewhere = copies.lines().filter(|it| {
            it.starts_with(oldest) && it.split([' ', ',']).skip(2).any(|it| !["", node].contains(&it))
        });
        ensure!(elsewhere.count() == SERVICES.len(), "the drain left a snapshot only on {node}:\n{copies}");
        cluster.shoal_on(other, &["node", "demote", node])?;
        cluster.wait_until(&format!("{node} is a worker"), SOON, || {
            let nodes =
                cluster.shoal_on(other, &["node", "ls", "--format", "{{.Hostname}}={{.ManagerStatus}}"])?;
            Ok(nodes.lines().any(|it| it == format!("{node}=")))
        })?;
        erase(cluster, node)?;
        cluster.wait_until(&format!("{node} is removed"), SOON, || {
            cluster.shoal_on(other, &["node", "rm", "--force", node]).map(|_| true)
        })?;
        cluster.on(cluster.node(node).start())?;
        forget_neighbors(cluster)?;
        cluster.join(node, other, "manager")?;
        await_nodes(cluster)?;
        cluster.load_on(&[node], &cluster.busybox()?)?;
    }
    await_output(cluster, "stack snapshots -q app", &[oldest])?;
    expect_notes(cluster, "newest")?;
    let output = printed(cluster, &format!("stack restore --snapshot {oldest} app"))?;
    expect_notes(cluster, "oldest").context(output)
}
