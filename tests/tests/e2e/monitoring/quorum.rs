//! Alerts that need no application: a lost quorum, and a failing channel.

use super::{
    form_cluster,
    receivers::{self, Receivers, create_channel},
};
use crate::routes::{await_nodes, await_output, rejected, shoal};
use anyhow::{Result, ensure};
use std::{fs, path::Path};
use tests::cluster::{SOON, TestCluster};

#[test]
fn a_restarted_survivor_sends_one_alert_and_one_recovery() -> Result<()> {
    let Some(ntfy) = receivers::installed() else { return Ok(()) };
    let cluster = TestCluster::standalone_with(3, 0, &["--alert-delay=4s"])?;
    let mut receivers = lose_quorum(&cluster, &ntfy)?;

    // Delivery is at least once, so a message whose delivery is not saved yet would be repeated.
    let checkpoint = cluster.node("m1").data_dir().join("manager/quorum-alert.json");
    cluster.wait_until("both deliveries are saved", SOON, || {
        let saved = fs::read_to_string(&checkpoint)?;
        Ok(["Enqueue", "RecordAttempt"].map(|change| saved.matches(change).count()) == [2, 2])
    })?;
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("m1 is the only manager", SOON, || {
        shoal(&cluster, "swarm init --force-new-cluster").map(|_| true)
    })?;
    receivers.expect("Resolved:", "quorum")?;
    cluster.wait_until("the checkpoint is removed", SOON, || Ok(!checkpoint.exists()))?;
    receivers.expect_no_more()?;
    drop(receivers);
    cluster.finish()
}

#[test]
fn alerting_resumes_when_the_managers_return() -> Result<()> {
    let Some(ntfy) = receivers::installed() else { return Ok(()) };
    let cluster = TestCluster::standalone_with(3, 0, &["--alert-delay=4s"])?;
    let receivers = lose_quorum(&cluster, &ntfy)?;

    for name in ["m2", "m3"] {
        cluster.on(cluster.node(name).start())?;
    }
    // A manager that takes longer than the delay to find a leader reports a lost quorum too.
    receivers.expect_among_others("Resolved: quorum")?;
    await_nodes(&cluster)?;
    add_and_remove_channels(&cluster, &receivers)?;
    receivers.ensure_url_is_hidden()?;
    drop(receivers);
    cluster.finish()
}

/// Forms a cluster, kills all managers but m1, and waits for the alert.
fn lose_quorum<'a>(cluster: &'a TestCluster, ntfy: &Path) -> Result<Receivers<'a>> {
    form_cluster(cluster)?;
    let mut receivers = Receivers::start(cluster, ntfy)?;
    for name in ["m2", "m3"] {
        cluster.on(cluster.node(name).kill())?;
    }
    receivers.expect("Problem:", "quorum")?;
    Ok(receivers)
}

fn add_and_remove_channels(cluster: &TestCluster, receivers: &Receivers<'_>) -> Result<()> {
    // ntfy accepts a GET of the first URL, and rejects the second.
    create_channel(cluster, "pulse", "--type heartbeat", &format!("{}/json?poll=1", receivers.topic_url))?;
    let secret =
        create_channel(cluster, "hook", "--type webhook", &format!("{}/no/such/path", receivers.topic_url))?;
    ensure!(secret.starts_with("whsec_") && secret.lines().count() == 1, "{secret}");
    rejected(cluster, "alert channel test hook", "404")?;
    let output = await_output(cluster, "status", &["hook: cannot deliver alerts", "404"])?;
    let listed = shoal(cluster, "alert channel ls --format json")?;
    for text in [output, listed] {
        ensure!(!text.contains(secret.trim()) && !text.contains(&receivers.topic_url), "{text}");
    }
    shoal(cluster, "alert channel rm hook")?;
    rejected(cluster, "alert channel rm hook", "no such alert channel")?;
    await_output(cluster, "status", &["3 of 3 channels working"])?;
    cluster.wait_until("a heartbeat is delivered", SOON, || {
        Ok(!shoal(cluster, "alert channel ls --format {{.LastDelivery}}")?.contains("never"))
    })
}
