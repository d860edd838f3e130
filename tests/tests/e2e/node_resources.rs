//! Volumes and sockets of the node, as containers use them.

use anyhow::{Context, Result, ensure};
use std::{
    fs,
    io::{Read, Write},
    os::unix::net::UnixStream,
};
use tests::cluster::{SOON, TestCluster};

const OWN_SCORE: &str = "/proc/self/oom_score_adj";

/// Whether the Docker API responds at a path in a container.
fn responds(pid: &str, path: &str) -> Result<bool> {
    let mut client = UnixStream::connect(format!("/proc/{pid}/root{path}"))?;
    client.set_read_timeout(Some(SOON))?;
    client.write_all(b"GET /_ping HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    client.read_to_string(&mut response)?;
    Ok(response.starts_with("HTTP/1.1 200 OK"))
}

#[test]
fn mounted_sockets_survive_daemon_restarts_and_the_daemons_oom_score_is_not_inherited() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let node = cluster.node("m1");
    let link = cluster.dir().join("link.sock");
    std::os::unix::fs::symlink(node.docker_socket(), &link)?;
    let docker = format!("type=bind,source={},target=/run/docker.sock,readonly", link.display());
    let shoal = format!("type=bind,source={},target=/dev/shoal.sock", node.socket().display());
    let options = ["--read-only", "--mount", &docker, "--mount", &shoal, "test:1"];
    cluster.shoal(&[&["service", "create", "-q", "--name", "proxy"], &options[..]].concat())?;
    cluster.shoal(&[&["run", "-d", "--name", "agent"], &options[..]].concat())?;
    let agent = cluster.ask_docker("m1", "GET /containers/agent/json", "")?;
    let agent = agent.split_once("\"Pid\":").context("no process")?.1;
    let pids: [String; 2] = [
        cluster.container("proxy")?.pid.to_string(),
        agent.chars().take_while(char::is_ascii_digit).collect(),
    ];

    for crashes in [false, true] {
        if crashes {
            cluster.on(node.kill())?
        } else {
            cluster.on(node.stop())?
        }
        ensure!(UnixStream::connect(node.docker_socket()).is_err(), "clients on the host must not wait");
        // Lowering the score needs a capability that test machines may lack; inheritance is the same for a higher one.
        let score = fs::read_to_string(OWN_SCORE)?;
        fs::write(OWN_SCORE, "300")?;
        let started = cluster.on(node.start());
        fs::write(OWN_SCORE, score)?;
        started?;
        for pid in &pids {
            cluster.wait_until("the Docker API responds in the container", SOON, || {
                responds(pid, "/run/docker.sock")
            })?;
            cluster.wait_until("the Shoal API accepts connections in the container", SOON, || {
                Ok(UnixStream::connect(format!("/proc/{pid}/root/dev/shoal.sock")).is_ok())
            })?;
            let table = fs::read_to_string(format!("/proc/{pid}/mountinfo"))?;
            let mounts: Vec<_> = table.lines().filter(|line| line.contains(" /run/docker.sock ")).collect();
            ensure!(
                matches!(mounts[..], [mount] if mount.contains(" ro,") && !mount.contains("shared:")),
                "{table}"
            );
        }
    }

    cluster
        .wait_until("the agent is back", SOON, || Ok(cluster.shoal(&["exec", "agent", "true"]).is_ok()))?;
    ensure!(cluster.shoal(&["exec", "agent", "cat", OWN_SCORE])? == "0\n");
    ensure!(cluster.shoal(&["run", "--rm", "test:1", "cat", OWN_SCORE])? == "0\n");

    cluster.shoal(&["volume", "create", "by-hand"])?;
    let listed = cluster.shoal(&["run", "--rm", "-v", "by-hand:/bin", "test:1", "ls", "/bin/busybox"])?;
    ensure!(listed == "/bin/busybox\n", "an empty volume is populated: {listed}");
    cluster.shoal(&["rm", "-f", "agent"])?;
    cluster.shoal(&["service", "rm", "proxy"])?;
    cluster.wait_until("nothing runs", SOON, || Ok(cluster.containers_running("m1")? == 0))?;
    cluster.finish()
}
