//! Tasks go to a node that comes back, on a real cluster: when a person asks for it, and gradually.

use crate::routes::{printed, shoal, write};
use anyhow::{Result, ensure};
use std::net::SocketAddr;
use tests::cluster::{Load, SOON, TestCluster};

/// How many tasks of a service each node runs.
fn on_nodes(cluster: &TestCluster, service: &str) -> Result<[usize; 3]> {
    let running = cluster.running(service)?;
    Ok(["m1", "w1", "w2"].map(|name| running.iter().filter(|(_, node, _)| node == name).count()))
}

#[test]
fn tasks_come_two_at_a_time_to_a_node_that_returns_and_no_request_is_lost() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_example("1")?;
    cluster.shoal(&["node", "update", "--availability", "drain", "w2"])?;
    let create = ["service", "create", "-q", "--update-monitor", "100ms"];
    for options in [
        ["--name=web", "--replicas=6", "--publish=8080:8080", "--update-parallelism=2"],
        ["--name=fixed", "--replicas=4", "--publish=8081:8080", "--rebalance=false"],
    ] {
        cluster.shoal(&[&create[..], &options, &["example:1"]].concat())?;
    }
    ensure!(on_nodes(&cluster, "web")? == [3, 3, 0]);
    cluster.shoal(&["node", "update", "--availability", "active", "w2"])?;

    // Nobody has asked for it.
    let plan = ["swarm", "rebalance", "--dry-run", "--format", "{{.Task}} {{.From}} {{.To}} {{.Reason}}"];
    let planned = cluster.shoal(&plan)?;
    let lines: Vec<&str> = planned.lines().collect();
    ensure!(lines.len() == 2 && lines.iter().all(|line| line.starts_with("web.")), "{planned}");
    ensure!(lines[0].ends_with("had 3 of the tasks of web and w2 none"), "{planned}");
    let ports = |port: u16| -> Vec<SocketAddr> {
        cluster.names().iter().map(|name| (cluster.node(name).addr(), port).into()).collect()
    };
    let load = Load::start(cluster.node("m1").namespace(), &ports(8080));
    cluster.shoal(&["swarm", "update", "--rebalance-moves=2"])?;
    let output = cluster.run("m1", &["swarm", "rebalance"])?;
    let told = String::from_utf8(output.stderr)?;
    ensure!(output.status.success() && told.ends_with("2 tasks moved.\n"), "{told}");
    let tally = load.end()?;
    ensure!(tally.failed.is_empty() && tally.answered > 20, "{tally:#?}");
    ensure!((on_nodes(&cluster, "web")?, on_nodes(&cluster, "fixed")?) == ([2, 2, 2], [2, 2, 0]));
    for line in lines {
        let mut words = line.split(' ');
        let (task, from) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        ensure!(told.contains(&format!("{task}: {from} -> w2 (")), "{planned}{told}");
    }
    let listed = cluster.shoal(&["service", "ps", "--no-trunc", "web"])?;
    ensure!(listed.matches("moved to w2: ").count() == 2, "{listed}");
    let events = ["events", "--since", "10m", "--until", "0s", "--filter", "service=web"];
    let events = cluster.shoal(&events)?;
    ensure!(events.matches(" service move ").count() == 2, "{events}");
    cluster.shoal(&["swarm", "rebalance", "--detach"])?;
    cluster.shoal(&["swarm", "rebalance", "--stop"])?;
    ensure!(cluster.shoal(&plan)?.is_empty(), "a second pass finds nothing");

    let settings = [
        "--rebalance=gradual",
        "--rebalance-moves=2",
        "--rebalance-min-uptime=0s",
        "--rebalance-cooldown=200ms",
        "--rebalance-service-cooldown=0s",
    ];
    cluster.shoal(&[&["swarm", "update"], &settings[..]].concat())?;
    let load = Load::start(cluster.node("m1").namespace(), &ports(8081));
    cluster.shoal(&["service", "update", "-q", "--rebalance", "fixed"])?;
    // Of four tasks on three nodes one has to go, and all tasks are spread then.
    cluster.wait_until("tasks are moved by themselves", SOON, || {
        Ok(on_nodes(&cluster, "fixed")?[2] >= 1 && cluster.shoal(&plan)?.is_empty())
    })?;
    cluster.wait_until("the task that was moved has ended", SOON, || {
        // Until its container is gone it may still lose a request.
        let containers =
            cluster.names().iter().map(|name| cluster.containers_running(name)).sum::<Result<u32>>()?;
        Ok(containers == 10 && cluster.running("fixed")?.len() == 4 && load.answered() > 20)
    })?;
    let tally = load.end()?;
    ensure!(tally.failed.is_empty(), "{tally:#?}");
    let refused = cluster.refused(&["swarm", "update", "--rebalance", "always", "--rebalance-moves", "0"])?;
    ensure!(
        refused.contains("--rebalance: invalid value `always`") && refused.contains("--rebalance-moves: 0"),
        "{refused}"
    );
    cluster.finish()
}

#[test]
fn a_task_that_is_alone_serves_until_its_replacement_does() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_example("1")?;
    cluster.shoal(&["node", "update", "--availability", "drain", "w1"])?;
    let create = |name: &str, option: &str| {
        let options = ["--name", name, option, "example:1"];
        cluster.shoal(&[&["service", "create", "-q", "--update-monitor=100ms"], &options[..]].concat())
    };
    create("web", "--publish=8080:8080")?;
    for name in ["db1", "db2", "db3"] {
        create(name, "--mount=type=bind,source=/tmp,target=/data,bind-anywhere")?;
    }
    cluster.shoal(&["node", "update", "--availability", "active", "w1"])?;
    let output = cluster.run("m1", &["swarm", "rebalance", "--dry-run"])?;
    let (plan, notes) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    ensure!(plan.lines().count() == 2 && plan.contains("start-first"), "{plan}");
    ensure!(notes.matches(" is not moved: its replacement would write to `/tmp`").count() == 3, "{notes}");

    let nodes: [SocketAddr; 2] = ["m1", "w1"].map(|name| (cluster.node(name).addr(), 8080).into());
    let load = Load::start(cluster.node("m1").namespace(), &nodes);
    cluster.shoal(&["swarm", "rebalance"])?;
    let tally = load.end()?;
    ensure!(tally.failed.is_empty() && tally.answered > 20, "{tally:#?}");
    let running = cluster.running("web")?;
    ensure!(running.len() == 1 && running[0].1 == "w1", "{running:?}");
    hold_after_first_write(&cluster)?;
    cluster.finish()
}

/// Checks that a node reports the first write to an anonymous volume by itself. A dry run shows the leader's records without
/// refreshing them, provided that m1 has more tasks than w1.
fn hold_after_first_write(cluster: &TestCluster) -> Result<()> {
    const COMPOSE: &str = r#"
services:
  app:
    image: test:1
    command: [sleep, "3600"]
    stop_signal: SIGKILL
    volumes: [/anonymous]
    deploy: {update_config: {monitor: 1ms}}
"#;
    let is_held = |cause: &str| -> Result<bool> {
        let plan = printed(cluster, "swarm rebalance --dry-run")?;
        ensure!(plan.contains(&format!("notes_app is not moved: {cause}")), "{plan}");
        Ok(true)
    };
    cluster.load_busybox()?;
    shoal(cluster, "node update --availability pause w1")?;
    cluster.shoal(&["stack", "deploy", "-q", "-c", &write(cluster, "compose.yaml", COMPOSE)?, "notes"])?;
    shoal(cluster, "node update --availability active w1")?;
    cluster.wait_until("a listing records the volume as unwritten", SOON, || {
        shoal(cluster, "volume ls --cluster")?;
        is_held("its replacement would write")
    })?;
    cluster.shoal(&["exec", "notes_app", "sh", "-c", "echo 1 >/anonymous/rows"])?;
    // Shorter than the period of the leader's poll, which finds the write too.
    cluster.wait_until("the leader knows of the write", SOON / 3, || is_held("its data is in volume"))?;
    shoal(cluster, "stack rm notes").map(drop)
}
