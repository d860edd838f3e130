//! `post_start` and `pre_stop`, compared with Docker Compose.

use crate::sidecars::{deploy, write};
use anyhow::{Result, ensure};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{cluster::TestCluster, docker_daemon::done, images};

const WITH_DOCKERD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docker/differential/with_dockerd.py");

const HOOKED: &str = r#"
services:
  app:
    image: test:1
    network_mode: none
    command: [sh, -c, "trap 'echo signal >>/log/order; exit' TERM; touch /tmp/up; while :; do sleep 1 & wait; done"]
    stop_signal: SIGTERM
    environment: {OWN: container}
    volumes: ["@DIRECTORY:/log"]
    post_start:
      - command: [sh, -c, "until [ -e /tmp/up ]; do sleep 0.1; done; echo first $$OWN >>/log/order; busybox chmod 666 /log/order"]
      - command: [sh, -c, "echo second $$(id -u) $$PWD $$OWN $$MORE >>/log/order"]
        user: "7"
        working_dir: /tmp
        environment: [MORE=hook]
    pre_stop:
      - command: [sh, -c, "echo pre_stop >>/log/order"]
"#;
const ORDER: &str = "first container\nsecond 7 /tmp container hook\npre_stop\nsignal\n";

const FAILING: &str = r#"
services:
  app:
    image: test:1
    network_mode: none
    command: [sleep, "1000000"]
    stop_signal: SIGKILL
    restart: "no"
    post_start: [{command: [sh, -c, "echo no such table; exit 3"]}]
"#;

fn hooked(directory: &Path) -> String {
    HOOKED.replace("@DIRECTORY", &directory.display().to_string())
}

#[test]
fn hooks_run_in_order_and_a_failure_fails_the_deployment() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let log = cluster.shared_dir("log")?;
    deploy(&cluster, "hooked", &hooked(&log))?;
    ensure!(fs::read_to_string(log.join("order"))?.lines().count() == 2, "ready before its hooks have ended");
    cluster.shoal(&["stack", "rm", "hooked"])?;
    cluster
        .wait_until("it has stopped", tests::cluster::SOON, || Ok(cluster.containers_running("m1")? == 0))?;
    let order = fs::read_to_string(log.join("order"))?;
    ensure!(order == ORDER, "{order}");

    let error = cluster.refused(&["stack", "deploy", "-q", "-c", &write(&cluster, FAILING)?, "failing"])?;
    ensure!(error.contains("post_start hook 1 failed: exit code 3; output: no such table"), "{error}");
    cluster.shoal(&["stack", "rm", "failing"])?;
    cluster.finish()
}

#[test]
fn compose_runs_the_same_hooks_in_the_same_order() -> Result<()> {
    let clients = env::var_os("DOCKER_BUILD_CLIENTS").map(|directory| PathBuf::from(directory).join("bin"));
    let (Some(dockerd), Some(clients)) = (env::var_os("DOCKERD_ROOT"), clients.filter(|it| it.exists()))
    else {
        test_skip::missing_tool("dockerd in DOCKERD_ROOT, and Compose in DOCKER_BUILD_CLIENTS");
        return Ok(());
    };
    let directory = tempfile::tempdir()?;
    let log = directory.path().join("log");
    images::busybox(&directory.path().join("image.tar"), "test:1", serde_json::json!({}))?;
    fs::write(directory.path().join("compose.yaml"), hooked(&log))?;
    fs::write(directory.path().join("failing.yaml"), FAILING)?;
    let script = r#"
        "$1/docker" load -q -i image.tar >&2
        "$1/docker-compose" -p hooked -f compose.yaml up -d >&2
        "$1/docker-compose" -p hooked -f compose.yaml down >&2
        "$1/docker-compose" -p failing -f failing.yaml up -d >&2 || echo failed
        "$1/docker-compose" -p failing -f failing.yaml down >&2
    "#;
    let mut command = Command::new("python3");
    command.args(["-B", WITH_DOCKERD]).arg(dockerd).args(["sh", "-ec", script, "sh"]).arg(clients);
    ensure!(done(command.current_dir(directory.path()))?.contains("failed"));
    let order = fs::read_to_string(log.join("order"))?;
    ensure!(order == ORDER, "{order}");
    Ok(())
}
