//! Managers end to end: one that was away comes back, whatever the others have done meanwhile.

use anyhow::{Context, Result, ensure};
use proto::wire::{GetNodeRequest, NodeSpec, UpdateNodeRequest};
use tests::cluster::{SOON, TestCluster};

/// What the state has in configs: more than one message of most programs may have.
const MEBIBYTES: usize = 6;

/// Log entries that managers keep behind a snapshot, and then some: who missed as many needs the snapshot.
const CHANGES: u32 = 700;

#[test]
fn a_manager_that_missed_more_than_the_log_holds_catches_up_by_snapshot() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    cluster.shoal(&["swarm", "update", "--snapshot-interval", "100"])?;
    cluster.on(cluster.node("m3").kill())?;
    cluster.wait_until("the others answer", SOON, || Ok(cluster.shoal(&["node", "ls"]).is_ok()))?;
    relabel(&cluster, 0..CHANGES)?;
    let large = cluster.dir().join("large");
    std::fs::write(&large, vec![b'x'; 1 << 19])?;
    for number in 0..MEBIBYTES * 2 {
        let file = large.display().to_string();
        cluster.shoal(&["config", "create", &format!("large{number}"), &file])?;
    }
    // The next snapshot has them, and is saved when the one after it is begun.
    let begun = |name| {
        anyhow::Ok(std::fs::read_to_string(cluster.node(name).log())?.matches("taking a snapshot").count())
    };
    let before = [begun("m1")?, begun("m2")?];
    cluster.wait_until("there is a snapshot that has them", SOON, || {
        relabel(&cluster, CHANGES..CHANGES + 20)?;
        Ok(begun("m1")? >= before[0] + 2 && begun("m2")? >= before[1] + 2)
    })?;

    cluster.on(cluster.node("m3").start())?;
    // Only the two of them are left to answer, so what m3 knows is what is asked for.
    cluster.wait_until("it is back among the managers", SOON, || {
        let nodes = cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"])?;
        Ok(nodes.lines().any(|line| line == "m3 Reachable" || line == "m3 Leader"))
    })?;
    cluster.wait_until("it has taken the snapshot in", SOON, || {
        let log = std::fs::read_to_string(cluster.node("m3").log())?;
        let taken = log.lines().rev().find(|line| line.contains("snapshot installed"));
        let bytes =
            taken.and_then(|line| line.split_once("bytes=")?.1.split_whitespace().next()?.parse().ok());
        Ok(bytes.is_some_and(|bytes: usize| bytes > MEBIBYTES << 20))
    })?;
    cluster.on(cluster.node("m2").kill())?;
    cluster.wait_until("with m2 gone it is needed for every answer, and has them right", SOON, || {
        let labels = cluster
            .shoal_on("m3", &["node", "inspect", "--format", "{{index .Spec.Labels \"count\"}}", "m1"])?;
        Ok(labels.trim() == (CHANGES + 19).to_string())
    })?;
    cluster.finish()
}

#[test]
fn five_managers_go_on_without_two() -> Result<()> {
    let cluster = TestCluster::start(5, 0)?;
    cluster.on(cluster.node("m4").kill())?;
    cluster.on(cluster.node("m5").kill())?;
    cluster.load_on(&["m1"], &cluster.busybox()?)?;
    cluster.wait_until("a service is created", SOON, || {
        cluster.shoal(&[
            "service",
            "create",
            "-q",
            "--name",
            "app",
            "--constraint",
            "node.hostname==m1",
            "test:1",
        ])?;
        Ok(true)
    })?;
    ensure!(cluster.running("app")?.len() == 1);
    cluster.finish()
}

#[test]
fn a_manager_without_the_others_says_who_is_missed_and_does_not_take_itself_for_the_leader() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    let settings = cluster.shoal(&["info"])?;
    ensure!(settings.contains(" Autolock Managers: false\n") && !settings.contains("Error:"), "{settings}");
    let nodes = cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"])?;
    let leader = nodes.lines().find_map(|line| line.strip_suffix(" Leader")).context("no leader")?;
    let others: Vec<String> = cluster.names().into_iter().filter(|name| name != leader).collect();
    for other in &others {
        cluster.on(cluster.node(other).kill())?;
    }
    cluster.wait_until("it says so", SOON, || {
        let info = cluster.shoal_on(leader, &["info"])?;
        ensure!(info.contains("Error:") && !info.contains("(leader)"), "{info}");
        Ok(true)
    })?;
    // The node's own events need no quorum, so that command only warns.
    let events = cluster.run(leader, &["events", "--since", "1m", "--until", "0s"])?;
    let warning = String::from_utf8_lossy(&events.stderr).into_owned();
    ensure!(events.status.success() && warning.contains("only events of this node"), "{warning}");
    for message in [cluster.refused_on(leader, &["node", "ls"])?, warning] {
        for other in &others {
            ensure!(message.contains(&format!("{}:2377", cluster.node(other).addr())), "{message}");
        }
    }
    cluster.finish()
}

/// Sets a label to each of these numbers, each time durably on a majority.
fn relabel(cluster: &TestCluster, counts: std::ops::Range<u32>) -> Result<()> {
    let client = cluster.on(cluster.node("m1").client())?;
    let name = cluster.shoal(&["node", "inspect", "--format", "{{.ID}}", "m1"])?.trim().to_owned();
    cluster.call(async move {
        for count in counts {
            let node = client.control().get_node(GetNodeRequest { node: name.clone() }).await?.into_inner();
            let spec = node.spec.context("a node has a spec")?;
            let labels = [("count".to_owned(), count.to_string())].into();
            let request = UpdateNodeRequest {
                node: name.clone(),
                version: node.version,
                spec: Some(NodeSpec { labels, ..spec }),
            };
            client.control().update_node(request).await?;
        }
        Ok(())
    })
}

#[test]
fn a_manager_that_stops_does_not_wait_for_the_leader_to_hang_up() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    relabel(&cluster, 0..3)?;
    cluster.on(cluster.node("m3").stop())?;
    let log = std::fs::read_to_string(cluster.node("m3").log())?;
    ensure!(log.contains("manager stopped") && !log.contains("aborting in-flight RPCs"), "{log}");
    cluster.on(cluster.node("m3").start())?;
    cluster.finish()
}
