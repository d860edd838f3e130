//! Connections from containers to their own node.

use crate::isolation::{reaches, run, serve, urls};
use anyhow::{Result, ensure};
use std::{
    io::ErrorKind,
    net::{SocketAddr, TcpStream},
};
use tests::cluster::{Container, SOON, TestCluster};

/// The cluster port and the port of the Docker API.
const DAEMON_PORTS: [u16; 2] = [2377, 2375];
const DAEMON_ARGS: [&str; 3] = ["--docker-host", "tcp://0.0.0.0:2375", "--docker-without-tls"];

fn connect(container: &Container, to: SocketAddr) -> Result<Result<(), ErrorKind>> {
    container.inside(move || TcpStream::connect_timeout(&to, SOON).map(drop).map_err(|error| error.kind()))
}

/// Waits until a container on w1 reaches all of its node's LAN addresses, or none.
fn wait_for_access(cluster: &TestCluster, container: &Container, expected: bool) -> Result<()> {
    cluster.wait_until(&format!("node access is {expected}"), SOON, || {
        Ok(urls(cluster, "w1").iter().all(|url| reaches(container, url) == expected))
    })
}

#[test]
fn containers_reach_their_node_except_for_the_daemon_until_node_access_is_disabled() -> Result<()> {
    let cluster = TestCluster::start_with(1, 1, &DAEMON_ARGS)?;
    let (m1, w1) = (cluster.node("m1"), cluster.node("w1"));
    cluster.load_busybox()?;
    serve(&cluster, "w1")?;
    ensure!(cluster.shoal(&["info"])?.contains("Node Access: true"));
    cluster.shoal(&["network", "create", "--ipv6", "front"])?;
    let app = run(&cluster, "app", &["--network", "front", "test:1"])?;
    for url in urls(&cluster, "w1") {
        ensure!(app.http(&url)? == "w1");
    }

    cluster.shoal(&[
        "service",
        "create",
        "-q",
        "--name",
        "agent",
        "--constraint",
        "node.role==manager",
        "test:1",
    ])?;
    let on_manager = cluster.container("agent")?;
    for port in DAEMON_PORTS {
        let to = SocketAddr::from((m1.addr(), port));
        ensure!(connect(&app, to)? == Ok(()), "nothing listens on {to}");
        let result = connect(&on_manager, to)?;
        ensure!(result == Err(ErrorKind::ConnectionRefused), "{to} from its own node: {result:?}");
    }

    for enabled in [false, true] {
        cluster.shoal(&["swarm", "update", &format!("--node-access={enabled}")])?;
        cluster.shoal(&["swarm", "update", "--task-history-limit", "3"])?;
        let shown = cluster.shoal(&["info", "--format", "{{.Swarm.Cluster.NodeAccess}}"])?;
        ensure!(shown.trim() == enabled.to_string(), "{shown}");
        wait_for_access(&cluster, &app, enabled)?;

        // The worker restarts without a manager, and has loaded its rules once it reports its container.
        cluster.on(m1.stop())?;
        cluster.on(w1.stop())?;
        cluster.on(w1.start())?;
        cluster.wait_until("w1 has recovered", SOON, || Ok(cluster.containers_running("w1")? == 1))?;
        wait_for_access(&cluster, &app, enabled)?;
        cluster.on(m1.start())?;
        cluster.wait_until("m1 is the leader", SOON, || Ok(cluster.shoal(&["node", "ls"]).is_ok()))?;
    }
    cluster.finish()
}
