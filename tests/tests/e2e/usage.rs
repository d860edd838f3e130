//! What containers use is shown, and what becomes of those that use too much is told.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
};

/// Takes 60 MiB at once.
const GREEDY: &str = "exec busybox dd if=/dev/zero of=/dev/null bs=60M count=1";

/// The number that a figure of `stats` begins with.
fn number(figure: &Value) -> f64 {
    let digits =
        figure.as_str().and_then(|text| text.split(|it: char| !it.is_ascii_digit() && it != '.').next());
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(f64::NAN)
}

#[test]
fn stats_show_what_a_container_of_another_node_really_uses() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let busy =
        "busybox head -c 20971520 /dev/zero > /dev/shm/kept; httpd -p 80 -h /dev/shm; while :; do :; done";
    let create = "service create -q --name busy --limit-cpu 0.2 --limit-memory 64m --publish 8080:80 --constraint node.role==worker test:1 sh -c";
    cluster.shoal(&create.split(' ').chain([busy]).collect::<Vec<_>>())?;
    cluster.wait_until("its limits, its file, its loop and its connections are seen", SOON, || {
        // That there is no page is an answer too.
        drop(cluster.http("m1", "w1", 8080));
        let told = cluster.shoal(&["stats", "--no-stream", "--format", "json", "busy"])?;
        let used: Value = serde_json::from_str(&told)?;
        ensure!(used["MemUsage"].as_str().is_some_and(|usage| usage.ends_with("/ 64MiB")), "{told}");
        Ok((20.0..30.0).contains(&number(&used["MemUsage"]))
            && (30.0..50.0).contains(&number(&used["MemPerc"]))
            && (5.0..30.0).contains(&number(&used["CPUPerc"]))
            && number(&used["NetIO"]) > 0.0
            && number(&used["PIDs"]) == 2.0)
    })?;
    cluster.finish()
}

#[test]
fn a_container_that_was_killed_for_its_memory_says_so_though_no_daemon_saw_it() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let (node, gate) = (cluster.node("m1"), cluster.dir().join("gate"));
    std::fs::create_dir(&gate)?;
    let (limits, mount) = (["--memory", "16m", "--memory-swap", "16m"], format!("{}:/gate", gate.display()));
    let seen = cluster
        .run("m1", &[&["run", "--name", "seen"], &limits[..], &["test:1", "sh", "-c", GREEDY]].concat())?;
    ensure!(seen.status.code() == Some(137), "{seen:?}");

    let later = format!("until [ -e /gate/open ]; do sleep 0.05; done; {GREEDY}");
    let run = ["run", "-d", "--name", "unseen", "-v", &mount];
    cluster.shoal(&[&run[..], &limits, &["test:1", "sh", "-c", &later]].concat())?;
    let pid = cluster.shoal(&["inspect", "--format", "{{.State.Pid}}", "unseen"])?;
    cluster.on(node.kill())?;
    std::fs::write(gate.join("open"), "")?;
    cluster.wait_until("it has ended", SOON, || Ok(!std::fs::exists(format!("/proc/{}", pid.trim()))?))?;
    cluster.on(node.start())?;
    for name in ["seen", "unseen"] {
        let state = ["inspect", "--format", "{{.State.ExitCode}} {{.State.OOMKilled}}", name];
        cluster.wait_until("its end is told", SOON, || {
            Ok(cluster.shoal(&state).is_ok_and(|told| told == "137 true\n"))
        })?;
    }
    cluster.finish()
}

/// It can't be read back from inside everywhere: with cgroups of version 1 Linux 7.3 takes the number and forgets it.
#[test]
fn memory_that_dockers_client_reserves_for_a_container_is_asked_of_the_runtime() -> Result<()> {
    let Some(client) = docker_clients()?.pop() else { return Ok(()) };
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let run = ["run", "--name", "kept", "--memory-reservation", "32m", "test:1", "true"];
    docker(&client, &cluster.node("m1").docker_socket(), &run)?;
    let folder = cluster.node("m1").data_dir().join("containers");
    let container = std::fs::read_dir(folder)?.next().context("a container")??.path();
    let spec: Value = serde_json::from_slice(&std::fs::read(container.join("config.json"))?)?;
    let memory = &spec["linux"]["resources"]["memory"];
    ensure!(memory["reservation"] == 32 << 20, "{memory}");
    cluster.finish()
}
