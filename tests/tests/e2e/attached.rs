//! Containers beside the services in networks of the cluster, end to end.

use anyhow::{Context, Result, ensure};
use tests::cluster::{Container, SOON, TestCluster};

/// Answers with its name, on port 80.
const SERVE: &str = "echo $NAME >/tmp/index.html; httpd -f -p 80 -h /tmp";

/// Runs a container that answers with its name.
fn run(cluster: &TestCluster, node: &str, name: &str, options: &[&str]) -> Result<Container> {
    let variable = format!("NAME={name}");
    let begin = ["run", "-d", "--name", name, "-e", &variable, "--network", "back"];
    cluster.shoal_on(node, &[&begin, options, &["test:1", "sh", "-c", SERVE]].concat())?;
    container(cluster, node, name)
}

fn container(cluster: &TestCluster, node: &str, name: &str) -> Result<Container> {
    let pid = cluster.shoal_on(node, &["inspect", "--format", "{{.State.Pid}}", name])?;
    Ok(Container { task: name.to_owned(), pid: pid.trim().parse().context("a process")? })
}

/// How many addresses of the network are held.
fn held(cluster: &TestCluster) -> Result<u32> {
    let format = "{{(index .Status.IPAM.Subnets \"10.79.0.0/24\").IPsInUse}}";
    let held = cluster.shoal(&["network", "inspect", "--format", format, "back"])?;
    held.trim().parse().context("a number")
}

/// A cluster with an attachable network in which service `web` answers on the first worker.
fn start() -> Result<TestCluster> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_on(&cluster.names(), &cluster.busybox()?)?;
    cluster.load_example("1")?;
    cluster.shoal(&["network", "create", "--attachable", "--subnet", "10.79.0.0/24", "back"])?;
    let place = ["--constraint", "node.hostname==w1", "--network", "back"];
    cluster.shoal(&[&["service", "create", "-q", "--name", "web"], &place[..], &["example:1"]].concat())?;
    Ok(cluster)
}

#[test]
fn containers_of_two_nodes_and_a_service_reach_each_other_also_while_a_daemon_is_gone() -> Result<()> {
    let cluster = start()?;
    let db = run(&cluster, "w1", "db", &["--network-alias", "sql"])?;
    let before = held(&cluster)?;
    let desk = run(&cluster, "w2", "shell", &["--hostname", "desk", "-p", "8080:80"])?;
    let reaches_all = || {
        Ok(desk.http("http://web:8080/").is_ok_and(|said| said.starts_with("shoal example 1"))
            && desk.http("http://sql/").is_ok_and(|said| said == "db")
            && db.http("http://shell/").is_ok_and(|said| said == "shell"))
    };
    cluster.wait_until("all reach each other by name", SOON, reaches_all)?;
    ensure!(db.resolve("desk")? == db.resolve("shell")? && db.resolve("desk")?.len() == 1);
    ensure!(cluster.container("web")?.resolve("db")? == desk.resolve("sql")?);
    cluster.wait_until("its node's port leads to it", SOON, || {
        Ok(cluster.http("m1", "w2", 8080).is_ok_and(|said| said.contains("shell")))
    })?;
    let shown = cluster.shoal(&["network", "inspect", "--verbose", "back"])?;
    ensure!(shown.contains("\"shell\"") && shown.contains("\"db\""), "{shown}");

    // Names are what the daemon knows.
    let web = desk.resolve("web")?.join(" ");
    cluster.tolerate_slow_restarts()?;
    cluster.on(cluster.node("w2").kill())?;
    ensure!(desk.http(&format!("http://{web}:8080/"))?.starts_with("shoal example 1"));
    ensure!(db.http("http://shell/")? == "shell");
    cluster.on(cluster.node("w2").start())?;
    // Only with managers there are new ones.
    run(&cluster, "w2", "second", &[])?;
    ensure!(container(&cluster, "w2", "shell")?.pid == desk.pid, "it was started again");
    cluster.wait_until("all reach each other again", SOON, reaches_all)?;

    cluster.shoal_on("w2", &["run", "-d", "--name", "third", "test:1"])?;
    let third = container(&cluster, "w2", "third")?;
    let without_third = held(&cluster)?;
    cluster.shoal_on("w2", &["network", "connect", "--alias", "late", "back", "third"])?;
    ensure!(third.http("http://sql/")? == "db", "{}", third.sh("ip -o addr")?);
    cluster.wait_until("it is found", SOON, || Ok(db.resolve("late")?.len() == 1))?;
    cluster.shoal_on("w2", &["network", "disconnect", "back", "third"])?;
    ensure!(held(&cluster)? == without_third, "it still has its address");
    ensure!(third.resolve("sql").is_err(), "the names are still known");

    // Each run has a new lease, and a fixed address is requested again.
    run(&cluster, "w2", "fixed", &["--ip", "10.79.0.150", "--stop-timeout", "0"])?;
    cluster.shoal_on("w2", &["restart", "fixed"])?;
    cluster.shoal_on("w2", &["rename", "fixed", "renamed"])?;
    cluster.wait_until("the restarted container has its address and its new name", SOON, || {
        Ok(db.resolve("renamed")? == ["10.79.0.150"] && db.http("http://renamed/")? == "fixed")
    })?;

    cluster.shoal_on("w2", &["rm", "-f", "shell", "second", "third", "renamed"])?;
    // Its node's router has one as well.
    cluster.wait_until("their addresses are free", SOON, || Ok(held(&cluster)? == before))?;
    cluster.wait_until("their names are gone", SOON, || Ok(db.resolve("shell").is_err()))?;

    cluster.shoal(&["service", "rm", "web"])?;
    cluster.wait_until("only the container is in the network's way", SOON, || {
        Ok(cluster.refused(&["network", "rm", "back"])?.contains("container `db` on node w1"))
    })?;
    cluster.shoal_on("w1", &["rm", "-f", "db"])?;
    cluster.wait_until("the network can be removed", SOON, || {
        Ok(cluster.shoal(&["network", "rm", "back"]).is_ok())
    })?;
    cluster.finish()
}

#[test]
fn what_a_container_can_not_be_in_is_said_and_a_node_that_is_cut_off_starts_none() -> Result<()> {
    let cluster = start()?;
    cluster.shoal(&["network", "create", "closed"])?;
    let refused: [(&[&str], &str); 5] = [
        (&["--network", "closed"], "create the network with --attachable"),
        (&["--network", "nowhere"], "network `nowhere` was not found"),
        (&["--network", "back", "--network-alias", "web"], "resolves to service `web`"),
        (&["--network", "back", "--name", "web"], "resolves to service `web`"),
        (&["--network-alias", "db"], "--network-alias"),
    ];
    for (options, says) in refused {
        let refused = cluster.refused_on("w2", &[&["run", "-d"], options, &["test:1"]].concat())?;
        ensure!(refused.contains(says), "{options:?}: {refused}");
    }
    let (one, other) = (run(&cluster, "w1", "one", &[])?, run(&cluster, "w2", "other", &[])?);
    let are_connected = || Ok(one.http("http://other/").is_ok() && other.http("http://one/").is_ok());
    cluster.wait_until("both reach each other", SOON, are_connected)?;

    cluster.on(cluster.node("m1").kill())?;
    cluster.wait_until("the node knows that it is cut off", SOON, || {
        let refused = cluster.refused_on("w2", &["run", "-d", "--network", "back", "test:1"])?;
        Ok(refused.contains("cannot reach a manager"))
    })?;
    ensure!(are_connected()?, "those that run need managers");
    cluster.shoal_on("w2", &["run", "--rm", "test:1", "true"])?;
    // What it had is given back when managers are there again.
    cluster.shoal_on("w2", &["rm", "-f", "other"])?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("its address is free", SOON, || {
        let shown = cluster.shoal(&["network", "inspect", "--verbose", "back"]);
        Ok(shown.is_ok_and(|shown| shown.contains("\"one\"") && !shown.contains("\"other\"")))
    })?;
    cluster.shoal_on("w1", &["rm", "-f", "one"])?;
    cluster.finish()
}
