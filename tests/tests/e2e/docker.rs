//! Docker's own client against the daemon's docker socket.

use anyhow::{Result, ensure};
use tests::{
    cluster::TestCluster,
    docker_clients::{docker, docker_clients},
};

#[test]
fn dockers_client_shows_the_cluster() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "web", "--replicas", "2", "test:1"])?;
    for client in clients {
        let on = |node: &str, args: &[&str]| docker(&client, &cluster.node(node).docker_socket(), args);
        let ask = |args: &[&str]| on("m1", args);

        let version = ask(&["version"])?;
        ensure!(
            version.contains("Server: Shoal") && version.contains("1.55 (minimum version 1.24)"),
            "{version}"
        );
        let info = ask(&["info"])?;
        for line in ["Swarm: active", "Is Manager: true", "Nodes: 2", "Managers: 1", "Name: m1"] {
            ensure!(info.contains(line), "no `{line}` in {info}");
        }
        ensure!(on("w1", &["info"])?.contains("Is Manager: false"));

        let nodes =
            ask(&["node", "ls", "--format", "{{.Hostname}} {{.Self}} {{.Status}} {{.ManagerStatus}}"])?;
        ensure!(nodes == "m1 true Ready Leader\nw1 false Ready \n", "{nodes}");
        let services = ask(&["service", "ls", "--format", "{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}}"])?;
        ensure!(services == "web replicated 2/2 test:1\n", "{services}");
        let inspected = ask(&["inspect", "--format", "{{.Spec.Name}}", "web"])?;
        ensure!(inspected == "web\n", "{inspected}");
        let tasks = ask(&["service", "ps", "--format", "{{.Name}} {{.DesiredState}}", "web"])?;
        ensure!(tasks == "web.1 Running\nweb.2 Running\n", "{tasks}");

        let refused = on("w1", &["node", "ls"]).unwrap_err().to_string();
        ensure!(refused.contains("This node is not a swarm manager. Worker nodes can't"), "{refused}");
    }
    cluster.finish()
}
