//! Two tasks never write to the same volume of a node at once, also where the managers know nothing of the one before.

use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster};

#[test]
fn a_task_waits_until_another_one_has_stopped_writing_to_its_volume() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    hand_over(&cluster, "volume", "db-data")?;
    hand_over(&cluster, "bind", &cluster.shared_dir("db")?.to_string_lossy())?;
    cluster.finish()
}

fn hand_over(cluster: &TestCluster, kind: &str, source: &str) -> Result<()> {
    let (old, new) = (format!("old-{kind}"), format!("new-{kind}"));
    let mount = format!("type={kind},source={source},target=/data");
    let gate = cluster.shared_dir(&format!("gate-{kind}"))?;
    let gate_mount = format!("type=bind,source={},target=/gate,readonly", gate.display());
    let create = |name: &str, more: &[&str], script: &str| {
        let service = ["service", "create", "-q", "--name", name, "--mount", &mount];
        cluster.shoal(&[&service[..], more, &["test:1", "sh", "-c", script]].concat())
    };
    // It ignores SIGTERM, and exits once the gate opens.
    let stubborn = "trap '' TERM; until [ -e /gate/open ]; do echo old >>/data/log; sleep 0.05; done";
    let patient = ["--stop-signal", "SIGTERM", "--stop-grace-period", "1h", "--mount", &gate_mount];
    create(&old, &patient, stubborn)?;
    cluster.shoal(&["service", "rm", &old])?;
    create(&new, &["-d"], "echo new >>/data/log; exec sleep 1000000")?;

    cluster.wait_until("the new one says what it waits for", SOON, || {
        let listed = cluster.shoal(&["service", "ps", "--no-trunc", &new])?;
        Ok(listed.contains(&format!("waiting for {old}.1 to stop writing to volume {source}")))
    })?;
    std::fs::write(gate.join("open"), "")?;
    cluster.wait_until("it runs", SOON, || Ok(cluster.running(&new)?.len() == 1))?;
    let mut log = String::new();
    cluster.wait_until("it has written", SOON, || {
        log = cluster.shoal(&["exec", &new, "cat", "/data/log"])?;
        Ok(log.contains("new"))
    })?;
    ensure!(log.starts_with("old\n") && log.ends_with("old\nnew\n"), "{log}");
    Ok(())
}
