//! The options of standalone containers that the runtime implements, through Docker's client.

use anyhow::{Result, ensure};
use std::{fs, os::unix::fs::MetadataExt, path::Path, time::UNIX_EPOCH};
use tests::{
    cluster::TestCluster,
    docker_clients::{docker, docker_clients},
};

/// Runs a test on one node outside a cluster, with a function that runs Docker's client and returns its trimmed output.
fn with_docker(
    test: impl FnOnce(&TestCluster, &dyn Fn(&[&str]) -> Result<String>) -> Result<()>,
) -> Result<()> {
    let Some(client) = docker_clients()?.pop() else { return Ok(()) };
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    let socket = cluster.node("m1").docker_socket();
    let run = |args: &[&str]| -> Result<String> { Ok(docker(&client, &socket, args)?.trim().to_owned()) };
    test(&cluster, &run)?;
    for id in run(&["ps", "-aq"])?.lines() {
        run(&["rm", "-fv", id])?;
    }
    cluster.finish()
}

#[test]
fn containers_join_and_link_to_each_other() -> Result<()> {
    with_docker(|_, docker| {
        let sh = |options: &[&str], script: &str| {
            docker(&[&["run", "--rm"], options, &["test:1", "sh", "-c", script]].concat())
        };
        let options = ["--name", "db", "--ipc", "shareable", "--expose", "5432", "-e", "ROLE=main"];
        let id = docker(&[&["run", "-d"], &options[..], &["test:1", "sleep", "1000000"]].concat())?;
        let in_db = |script: &str| docker(&["exec", "db", "sh", "-c", script]);
        let hostname = in_db("echo shared >/dev/shm/file; hostname")?;
        ensure!(hostname == id[..12], "{hostname} for {id}");

        let network = "hostname; cat /etc/hosts /etc/resolv.conf; busybox readlink /proc/self/ns/net";
        let (own, joined) = (in_db(network)?, sh(&["--network", "container:db"], network)?);
        ensure!(own == joined, "{own}\n{joined}");
        let script = "sleep 777 & cat /proc/1/comm /dev/shm/file";
        let joined = sh(&["--pid", "container:db", "--ipc", "container:db"], script)?;
        ensure!(joined == "sleep\nshared", "{joined}");
        let processes = in_db("ps")?;
        ensure!(!processes.contains("777"), "{processes}");

        let address = || docker(&["inspect", "-f", "{{.NetworkSettings.Networks.bridge.IPAddress}}", "db"]);
        docker(&["run", "-d", "--name", "web", "--link", "db:sql", "test:1", "sleep", "1000000"])?;
        let env = docker(&["exec", "web", "env"])?;
        let port = format!("SQL_PORT=tcp://{}:5432", address()?);
        for variable in [port.as_str(), "SQL_NAME=/web/sql", "SQL_ENV_ROLE=main"] {
            ensure!(env.lines().any(|line| line == variable), "no {variable} in {env}");
        }
        docker(&["restart", "-t", "0", "db"])?;
        let entry = docker(&["exec", "web", "grep", "sql", "/etc/hosts"])?;
        ensure!(entry.starts_with(&format!("{}\tsql {hostname} db", address()?)), "{entry}");

        docker(&["stop", "-t", "0", "db"])?;
        for options in [["--pid", "container:db"], ["--link", "db"]] {
            let result = sh(&options, "true");
            ensure!(format!("{result:?}").contains("not running"), "{options:?}: {result:?}");
        }
        let options = ["-h", "www", "--domainname", "example.org", "-e", "F={{range .}}"];
        let names = sh(&options, "cat /proc/sys/kernel/domainname; grep www /etc/hosts; echo $F")?;
        ensure!(names.starts_with("example.org\n") && names.contains("\twww.example.org www\n"), "{names}");
        ensure!(names.ends_with("{{range .}}"), "{names}");
        Ok(())
    })
}

#[test]
fn limits_apply_at_once_and_survive_a_restart_with_the_writable_layer() -> Result<()> {
    with_docker(|_, docker| {
        let options = ["--name", "app", "--cpuset-cpus", "0", "--pids-limit", "50", "-m", "64m"];
        let quota = ["--cpu-period", "50000", "--cpu-quota", "25000"];
        docker(&[&["run", "-d"], &options[..], &quota, &["test:1", "sleep", "1000000"]].concat())?;
        let sh = |script: &str| docker(&["exec", "app", "sh", "-c", script]);
        // Each pair of names covers both cgroup versions.
        let limits = || {
            sh("cd /sys/fs/cgroup; cat cpuset.cpus cpuset/cpuset.cpus pids.max pids/pids.max memory.max \
                memory/memory.limit_in_bytes cpu.max cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us 2>/dev/null \
                | busybox xargs")
        };
        let before = limits()?;
        ensure!(before == "0 50 67108864 25000 50000", "{before}");
        docker(&[
            "update",
            "-m",
            "256m",
            "--memory-swap",
            "512m",
            "--cpu-quota",
            "40000",
            "--pids-limit",
            "60",
            "app",
        ])?;
        let updated = limits()?;
        ensure!(updated == "0 60 268435456 40000 50000", "{updated}");

        sh("echo kept >/tmp/file")?;
        docker(&["pause", "app"])?;
        let result = sh("true");
        ensure!(format!("{result:?}").contains("paused"), "{result:?}");
        docker(&["restart", "-t", "0", "app"])?;
        let (restarted, root) = (limits()?, sh("cat /tmp/file; grep overlay /proc/mounts")?);
        ensure!(restarted == updated, "{restarted}");
        ensure!(root.starts_with("kept\n") && !root.contains("volatile"), "{root}");

        let result = docker(&["create", "--cpuset-cpus", "99999", "test:1"]);
        ensure!(format!("{result:?}").contains("is not available"), "{result:?}");
        // The client would round `0s` down to a whole second, which can precede every event.
        let until = (UNIX_EPOCH.elapsed()?.as_secs() + 1).to_string();
        let events = docker(&["events", "--since", "1", "--until", &until, "--format", "{{.Action}}"])?;
        for action in ["exec_create: sh -c", "exec_start: sh -c", "exec_die"] {
            ensure!(events.contains(action), "no {action} in {events}");
        }
        Ok(())
    })
}

#[test]
fn a_bind_of_dockers_default_socket_is_this_nodes_also_after_a_daemon_restart() -> Result<()> {
    const DEFAULT: &str = "/var/run/docker.sock";
    if Path::new(DEFAULT).exists() {
        test_skip::unsupported_host(&format!("another engine has {DEFAULT}"));
        return Ok(());
    }
    with_docker(|cluster, docker| {
        let bind = format!("{DEFAULT}:/api.sock");
        docker(&["run", "-d", "--name", "proxy", "-v", &bind, "test:1", "sleep", "1000000"])?;
        let is_live = || -> Result<bool> {
            let mounted = docker(&["exec", "proxy", "busybox", "stat", "-c", "%i", "/api.sock"])?;
            Ok(mounted == fs::metadata(cluster.node("m1").docker_socket())?.ino().to_string())
        };
        ensure!(is_live()?, "another file is mounted");
        cluster.on(cluster.node("m1").kill())?;
        cluster.on(cluster.node("m1").start())?;
        cluster.wait_until("the new socket is mounted", tests::cluster::SOON, is_live)
    })
}
