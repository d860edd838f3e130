//! `shoal status` on a cluster that degrades step by step.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{fs, process::Command};
use tests::cluster::{SOON, TestCluster, program};

/// Waits until `shoal status` exits with this code and prints all the fragments.
fn await_status(cluster: &TestCluster, code: i32, fragments: &[&str]) -> Result<()> {
    cluster.wait_until("the status is as expected", SOON, || {
        let output = cluster.run("m1", &["status"])?;
        let text = String::from_utf8(output.stdout)?;
        let is_expected = output.status.code() == Some(code) && fragments.iter().all(|it| text.contains(it));
        ensure!(is_expected, "{}: {text}{}", output.status, String::from_utf8_lossy(&output.stderr));
        Ok(true)
    })
}

/// Runs `shoal status` with only the client's clock set ahead.
fn status_in(cluster: &TestCluster, days: i64) -> Result<String> {
    let clock = cluster.dir().join("client.clock");
    fs::write(&clock, (days * 86_400).to_ne_bytes())?;
    let output = Command::new(program()?)
        .arg("status")
        .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()))
        .env("SHOAL_TEST_CLOCK", clock)
        .env("LD_PRELOAD", program()?.with_file_name("libtest_clock.so"))
        .output()?;
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn status_reports_services_rollouts_certificates_and_lost_quorum() -> Result<()> {
    let cluster = TestCluster::start(2, 1)?;
    cluster.ignore_machine_load()?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", "--replicas", "2", "test:1"])?;
    await_status(&cluster, 0, &["2 of 2 managers reachable", "3 of 3 ready", "1 of 1 converged"])?;
    let on_worker = cluster.refused_on("w1", &["status"])?;
    ensure!(on_worker.contains("this node is a worker"), "{on_worker}");

    // Node certificates last 90 days by default.
    cluster.wait_until("the worker's certificate is reported", SOON, || {
        Ok(status_in(&cluster, 85)?.contains("w1: certificate expires in"))
    })?;

    cluster.shoal(&[
        "service",
        "create",
        "-d",
        "--name",
        "stuck",
        "--constraint",
        "node.labels.gpu==1",
        "test:1",
    ])?;
    cluster.shoal(&[
        "service",
        "update",
        "-d",
        "--update-canary",
        "1",
        "--update-monitor",
        "1s",
        "--force",
        "app",
    ])?;
    await_status(
        &cluster,
        1,
        &["stuck: 0 of 1 tasks running: no suitable node", "'shoal service promote app'"],
    )?;
    cluster.shoal(&["service", "rm", "stuck"])?;
    cluster.shoal(&["service", "promote", "app"])?;
    await_status(&cluster, 0, &["0 paused"])?;

    cluster.on(cluster.node("m2").kill())?;
    cluster.wait_until("quorum is reported as lost", SOON, || {
        let output = cluster.run("m1", &["status", "--format", "json"])?;
        let status: Value = serde_json::from_slice(&output.stdout)?;
        let summary = status["Quorum"]["Summary"].as_str().context("no summary")?;
        Ok(output.status.code() == Some(1) && summary.starts_with("lost") && status["Nodes"].is_null())
    })?;
    cluster.on(cluster.node("m2").start())?;
    await_status(&cluster, 0, &["2 of 2 managers reachable"])?;
    cluster.finish()
}
