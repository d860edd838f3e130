//! What nodes have for tasks, and how nodes are emptied, on a real cluster.

use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster};

fn create(cluster: &TestCluster, name: &str, options: &str, command: &[&str]) -> Result<()> {
    let head = ["service", "create", "-d", "--name", name];
    let options: Vec<&str> = options.split_whitespace().collect();
    cluster.shoal(&[&head, &options[..], &["test:1"], command].concat())?;
    Ok(())
}

#[test]
fn tasks_go_where_there_is_what_they_need_and_are_told_what_is_their_own() -> Result<()> {
    let offered =
        ["--node-generic-resource=gpu=A", "--node-generic-resource=gpu=B", "--node-generic-resource=ssd=3"];
    let cluster = TestCluster::start_with(1, 1, &offered)?;
    cluster.load_busybox()?;
    let shown = cluster.shoal(&["node", "inspect", "--pretty", "m1"])?;
    ensure!(shown.contains("gpu=A gpu=B ssd=3"), "{shown}");

    let tell = ["sh", "-c", "echo gpu $DOCKER_RESOURCE_GPU ssd $DOCKER_RESOURCE_SSD; sleep 1000000"];
    create(&cluster, "train", "--replicas 4 --generic-resource gpu=1 --generic-resource ssd=1", &tell)?;
    cluster.wait_until("each has one of its own", SOON, || {
        let logs = cluster.shoal(&["service", "logs", "--raw", "train"])?;
        let mut told: Vec<&str> = logs.lines().collect();
        told.sort_unstable();
        Ok(told == ["gpu A ssd 1", "gpu A ssd 1", "gpu B ssd 1", "gpu B ssd 1"])
    })?;
    cluster.shoal(&["service", "scale", "-d", "train=5"])?;
    create(&cluster, "other", "--platform linux/s390x,windows", &[])?;
    for (service, says) in [
        ("train", "0 of 2 nodes: 2 short of gpu (needs 1, most free 0)"),
        ("other", "0 of 2 nodes: 2 not linux/s390x or windows"),
    ] {
        cluster.wait_until(&format!("{service} says why it waits"), SOON, || {
            Ok(cluster.shoal(&["service", "ps", "--no-trunc", service])?.contains(says))
        })?;
    }
    // What ends gives back what it had.
    cluster.shoal(&[
        "service",
        "update",
        "-d",
        "--generic-resource-rm",
        "ssd",
        "--replicas",
        "3",
        "train",
    ])?;
    create(&cluster, "more", "--generic-resource gpu=1", &[])?;
    cluster.wait_until("another service has the rest", SOON, || Ok(cluster.running("more")?.len() == 1))?;

    for (options, says) in [
        ("--generic-resource gpu=A", "invalid generic resource `gpu=A`"),
        ("--platform linux/arm/v7", "cannot select the variant of `linux/arm/v7`"),
        ("--min-available 2 --replicas 2", "leaves no task that can be stopped"),
        ("--min-available half", "invalid number of tasks `half`"),
    ] {
        let words: Vec<_> = options.split_whitespace().collect();
        let refused = cluster.refused(&[&["service", "create"], &words[..], &["test:1"]].concat())?;
        ensure!(refused.contains(says), "{options}: {refused}");
    }
    cluster.finish()
}

#[test]
fn a_node_is_drained_while_enough_tasks_stay_up_and_what_can_not_move_is_stopped_at_the_deadline()
-> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_busybox()?;
    create(&cluster, "web", "--replicas 4 --min-available 75% --update-parallelism 0", &[])?;
    create(&cluster, "pinned", "--constraint node.hostname==w1 --update-order start-first", &[])?;
    for (service, count) in [("web", 4), ("pinned", 1)] {
        cluster
            .wait_until(&format!("{service} runs"), SOON, || Ok(cluster.running(service)?.len() == count))?;
    }
    let output = cluster.run("m1", &["node", "drain", "--deadline", "6s", "w1"])?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(output.status.success() && said.contains("w1: 1 task is left"), "{said}");
    ensure!(cluster.containers_running("w1")? == 0, "it waits until the node is empty");
    let web = cluster.running("web")?;
    ensure!(web.len() == 4 && web.iter().all(|(_, node, _)| node != "w1"), "{web:?}");

    cluster.shoal(&["node", "update", "--availability", "active", "w1"])?;
    cluster.wait_until("what belongs there is back", SOON, || Ok(cluster.running("pinned")?.len() == 1))?;
    let refused = cluster.refused(&["node", "update", "--drain-deadline", "1m", "w1"])?;
    ensure!(refused.contains("applies only to draining nodes"), "{refused}");
    ensure!(cluster.refused(&["node", "drain", "w9"])?.contains("w9"));
    cluster.finish()
}

#[test]
fn the_drain_of_a_node_without_power_does_not_wait_for_what_nobody_can_tell() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    create(&cluster, "web", "--replicas 4", &[])?;
    cluster.wait_until("it runs", SOON, || Ok(cluster.running("web")?.len() == 4))?;
    cluster.on(cluster.node("w1").power_off())?;
    cluster.wait_until("its tasks run elsewhere", SOON, || {
        let tasks = cluster.running("web")?;
        Ok(tasks.len() == 4 && tasks.iter().all(|(_, node, _)| node == "m1"))
    })?;
    let mut drain = cluster.spawn("m1", &["node", "drain", "w1"])?;
    let ended = cluster.wait_until("the drain ends", SOON, || Ok(drain.try_wait()?.is_some()));
    drain.kill()?;
    let output = drain.wait_with_output()?;
    ended?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(output.status.success() && said.contains("w1 is down"), "{said}");
    cluster.finish()
}
