//! Services whose containers another program runs: they live, and end, as all others do.

use anyhow::{Result, ensure};
use std::{fs, os::unix::fs::PermissionsExt};
use tests::cluster::{SOON, TestCluster};

/// Where Debian's runc installs it.
const RUNC: &str = "/usr/sbin/runc";

#[test]
fn a_service_lives_under_runc_as_it_would_under_the_clusters_own_runtime() -> Result<()> {
    // In between is a script that notes what is asked of it.
    let folder = tempfile::tempdir()?;
    let (between, notes) = (folder.path().join("runc"), folder.path().join("notes"));
    fs::write(&between, format!("#!/bin/sh\necho \" $* \" >>{}\nexec {RUNC} \"$@\"\n", notes.display()))?;
    fs::set_permissions(&between, fs::Permissions::from_mode(0o755))?;
    let cluster = TestCluster::start_with(1, 0, &[&format!("--add-runtime=runc={}", between.display())])?;
    cluster.load_busybox()?;
    ensure!(cluster.shoal(&["node", "inspect", "--pretty", "m1"])?.contains("Extra Runtimes:\t\trunc"));

    cluster.shoal(&["network", "create", "front"])?;
    let options = "service create -q --name web --runtime runc --read-only --limit-pids 30 --network front \
        --publish 8080:8080 --stop-signal SIGTERM --stop-grace-period 1h --health-interval 200ms --health-retries 1 \
        --mount type=tmpfs,target=/run --health-cmd";
    let serve = "trap 'echo stopped; exit 0' TERM; touch /x 2>/dev/null || echo read-only; \
        cat /sys/fs/cgroup/pids/pids.max /sys/fs/cgroup/pids.max 2>/dev/null; echo hello >/run/index.html; \
        httpd -p 8080 -h /run; while :; do busybox sleep 1 & wait $!; done";
    let words = options.split_whitespace().chain(["test ! -e /run/sick", "test:1", "sh", "-c", serve]);
    cluster.shoal(&words.collect::<Vec<_>>())?;
    let logs = || cluster.shoal(&["service", "logs", "--raw", "web"]);
    cluster.wait_until("its output arrives", SOON, || Ok(logs()? == "read-only\n30\n"))?;
    cluster.wait_until("it answers", SOON, || Ok(cluster.http("m1", "m1", 8080)?.trim() == "hello"))?;

    let before = cluster.running("web")?;
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("the new daemon knows it", SOON, || Ok(cluster.running("web")? == before))?;
    let container = cluster.container("web")?;
    fs::write(format!("/proc/{}/root/run/sick", container.pid), "")?;
    cluster.wait_until("a probe finds it sick, and another runs", SOON, || {
        let now = cluster.running("web")?;
        Ok(now.len() == 1 && now != before)
    })?;
    cluster.wait_until("the first was asked to stop", SOON, || Ok(logs()?.contains("stopped")))?;
    cluster.shoal(&["service", "rm", "web"])?;
    cluster.wait_until("nothing runs", SOON, || Ok(cluster.containers_running("m1")? == 0))?;
    let asked = fs::read_to_string(&notes)?;
    for operation in [" create ", " start ", " exec ", " kill ", " delete "] {
        ensure!(asked.contains(operation), "no{operation}in {asked}");
    }
    cluster.finish()
}

#[test]
fn what_ends_or_does_not_start_under_runc_says_so() -> Result<()> {
    let cluster = TestCluster::start_with(
        1,
        0,
        &[&format!("--add-runtime=runc={RUNC}"), "--add-runtime=gone=/no/such"],
    )?;
    cluster.load_busybox()?;
    let run = |options: &str, script: &str| {
        let head = "job run -q --wait --rm --restart-condition none --runtime";
        let words = head.split(' ').chain(options.split(' ')).chain(["test:1", "sh", "-c", script]);
        cluster.run("m1", &words.collect::<Vec<_>>())
    };
    let ended = run("runc", "echo out; echo aside >&2; exit 7")?;
    ensure!(ended.status.code() == Some(7) && ended.stdout == b"out\n", "{ended:?}");
    ensure!(String::from_utf8(ended.stderr.clone())?.contains("aside"), "{ended:?}");
    let terminal = run("runc --tty", "test -t 0 && busybox tty")?;
    ensure!(terminal.stdout == b"/dev/pts/0\r\n", "{terminal:?}");
    let greedy = run("runc --limit-memory 16m", "busybox tail -c 100m </dev/zero")?;
    ensure!(greedy.status.code() == Some(137), "{greedy:?}");
    ensure!(run("shoal", "exit 0")?.status.success());

    for (options, says) in [
        (
            "--restart-condition none --runtime runc test:1 nosuch",
            "runtime `runc` cannot create the container",
        ),
        ("--runtime runc --init test:1", "--init: not supported by runtime `runc`"),
        ("--runtime /bin/sh test:1", "--runtime: invalid runtime name `/bin/sh`"),
    ] {
        let words: Vec<_> = options.split(' ').collect();
        let refused = cluster.refused(&[&["service", "create", "-q"], &words[..]].concat())?;
        ensure!(refused.contains(says), "{options}: {refused}");
    }
    // A program that is not there is none that the node has.
    cluster.shoal(&["service", "create", "-d", "--name", "web", "--runtime", "gone", "test:1"])?;
    let told = cluster.shoal(&["service", "explain", "--format", "{{.Reason}}", "web"])?;
    ensure!(told.starts_with("lacks runtime gone"), "{told}");
    cluster.shoal(&["service", "update", "-q", "--runtime", "runc", "web"])?;
    ensure!(cluster.running("web")?.len() == 1);
    cluster.finish()
}
