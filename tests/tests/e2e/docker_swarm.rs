//! Docker's own client makes a cluster of several engines: join, leave, roles, availability.

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
};

#[test]
fn dockers_client_makes_a_cluster_of_several_nodes() -> Result<()> {
    let Some(client) = docker_clients()?.pop() else { return Ok(()) };
    let cluster = TestCluster::start(1, 2)?;
    let docker_on = |node: &str, args: &[&str]| docker(&client, &cluster.node(node).docker_socket(), args);
    let refused = |node: &str, args: &[&str]| {
        let said = docker_on(node, args).err().with_context(|| format!("{args:?} on {node} succeeded"))?;
        anyhow::Ok(said.to_string())
    };
    let nodes = || {
        let form = "{{.Hostname}} {{.Status}} {{.Availability}} {{.ManagerStatus}}";
        docker_on("m1", &["node", "ls", "--format", form])
    };
    let become_so = |line: &str| {
        cluster.wait_until(&format!("`{line}` is listed"), SOON, || {
            Ok(nodes()?.lines().any(|node| node.trim() == line))
        })
    };

    ensure!(refused("w1", &["node", "ls"])?.contains("This node is not a swarm manager"));
    let standing = ["info", "--format", "{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}"];
    ensure!(docker_on("w1", &standing)? == "active false\n");
    let token = docker_on("m1", &["swarm", "join-token", "-q", "worker"])?;
    let manager = docker_on("w1", &["info", "--format", "{{(index .Swarm.RemoteManagers 0).Addr}}"])?;
    let join = ["swarm", "join", "--token", token.trim(), manager.trim()];
    ensure!(refused("w1", &join)?.contains("This node is already part of a swarm"));

    docker_on("w1", &["swarm", "leave"])?;
    ensure!(docker_on("w1", &standing)? == "inactive false\n");
    become_so("w1 Down Active")?;
    docker_on("m1", &["node", "rm", "w1"])?;
    ensure!(
        refused("w1", &["swarm", "join", "--token", "SWMTKN-1-wrong", manager.trim()])?.contains("token")
    );
    let joined = docker_on("w1", &join)?;
    ensure!(joined.contains("This node joined a swarm as a worker."), "{joined}");
    become_so("w1 Ready Active")?;

    docker_on("m1", &["node", "promote", "w1", "w2"])?;
    become_so("w1 Ready Active Reachable")?;
    become_so("w2 Ready Active Reachable")?;
    let listed = docker_on("w1", &["node", "ls", "-q"])?;
    ensure!(listed.lines().count() == 3, "a new manager lists {listed}");
    docker_on("w2", &["node", "update", "--availability", "drain", "--label-add", "a=b", "w1"])?;
    become_so("w1 Ready Drain Reachable")?;
    ensure!(refused("w2", &["swarm", "leave"])?.contains("--force"));
    docker_on("m1", &["node", "demote", "w1", "w2"])?;
    become_so("w2 Ready Active")?;

    let old_root = docker_on("m1", &["swarm", "ca"])?;
    let said = docker_on("m1", &["swarm", "ca", "--rotate"])?;
    let new_root = docker_on("m1", &["swarm", "ca"])?;
    ensure!(new_root != old_root && said.trim_end().ends_with(new_root.trim()), "{said}");

    docker_on("m1", &["swarm", "update", "--task-history-limit", "7", "--dispatcher-heartbeat", "9s"])?;
    let settings = "{{.Swarm.Cluster.Spec.Orchestration.TaskHistoryRetentionLimit}}";
    ensure!(docker_on("m1", &["info", "--format", settings])? == "7\n");
    cluster.finish()
}
