//! The volumes of a node: seen, made and removed by hand, and never taken from a service.

use anyhow::{Result, ensure};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
    typed::with_input,
};

#[test]
fn a_volume_stays_as_long_as_a_service_may_need_it() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let on_w1 = ["--constraint", "node.hostname==w1", "--mount", "source=db,target=/data", "test:1"];
    cluster.shoal(&[&["service", "create", "-q", "--name", "db"], &on_w1[..]].concat())?;
    let listed = cluster.shoal_on("w1", &["volume", "ls", "--format", "{{.Name}} {{.Users}}"])?;
    ensure!(listed.starts_with("db task db.1."), "{listed}");
    let said = cluster.refused_on("w1", &["volume", "rm", "--force", "db"])?;
    ensure!(said.contains("in use by task db.1."), "{said}");

    // The manager never had a task of it, and knows that one may come.
    cluster.shoal(&["volume", "create", "--label", "a=b", "db"])?;
    let said = cluster.refused(&["volume", "rm", "db"])?;
    ensure!(said.contains("in use by service db"), "{said}");
    ensure!(
        cluster.shoal(&["volume", "prune", "--all", "--force"])?.starts_with("Total reclaimed space: 0B")
    );

    cluster.shoal(&["service", "rm", "db"])?;
    cluster.wait_until("the worker has forgotten its task", SOON, || {
        Ok(cluster.shoal_on("w1", &["volume", "ls", "--format", "{{.Users}}"])? == "\n")
    })?;
    ensure!(cluster.shoal(&["volume", "prune", "--all", "--force"])?.starts_with("db\n"));
    let said = cluster.refused_on("w1", &["volume", "rm", "db"])?;
    ensure!(said.contains("only a manager can check") && said.contains("`volume rm --force`"), "{said}");
    // No service has used this one.
    cluster.shoal_on("w1", &["volume", "create", "scratch"])?;
    let pruned = cluster.ask_docker("w1", "POST /v1.41/volumes/prune", "")?;
    ensure!(pruned.contains(r#""VolumesDeleted":["scratch"]"#), "{pruned}");
    ensure!(cluster.shoal_on("w1", &["volume", "rm", "--force", "db"])? == "db\n");
    cluster.finish()
}

#[test]
fn a_prune_asks_first_and_spares_what_has_a_name() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    cluster.shoal(&["run", "--name", "once", "-v", "db:/db", "-v", "/scratch", "test:1", "true"])?;
    cluster.shoal(&["rm", "once"])?;
    let names = || cluster.shoal(&["volume", "ls", "-q"]);
    let both = names()?;
    ensure!(both.lines().count() == 2, "{both}");
    for (answer, left) in [("n\n", both.as_str()), ("y\n", "db\n")] {
        let asked = with_input(cluster.spawn_with_input("m1", &["volume", "prune"])?, answer.into())?;
        let said = String::from_utf8_lossy(&asked.stderr);
        ensure!(said.contains("unless --all is set: db") && said.contains("Are you sure"), "{said}");
        ensure!(names()? == left, "after {answer}: {}", names()?);
    }
    let inspected = cluster.shoal(&["volume", "inspect", "-f", "{{.Name}} {{.Driver}}", "db"])?;
    ensure!(inspected == "db local\n", "{inspected}");
    cluster.finish()
}

#[test]
fn dockers_client_manages_the_volumes_of_a_node() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 0)?;
    for client in clients {
        let ask = |args: &[&str]| docker(&client, &cluster.node("m1").docker_socket(), args);
        ensure!(ask(&["volume", "create", "--label", "a=b", "db"])? == "db\n");
        ensure!(
            ask(&["volume", "ls", "--filter", "label=a", "--format", "{{.Driver}} {{.Name}}"])?
                == "local db\n"
        );
        ensure!(
            ask(&["volume", "inspect", "-f", "{{.Name}} {{.Scope}} {{.Labels.a}}", "db"])? == "db local b\n"
        );
        ensure!(ask(&["volume", "rm", "db"])? == "db\n");
        let refused = ask(&["volume", "inspect", "db"]).unwrap_err().to_string();
        ensure!(refused.to_lowercase().contains("no such volume"), "{refused}");
        for refused in
            [cluster.refused(&["volume", "rm", "db"])?, cluster.refused(&["volume", "inspect", "db"])?]
        {
            ensure!(refused.contains("no such volume on this node: db"), "{refused}");
        }
        ask(&["volume", "create", "old"])?;
        ensure!(
            ask(&["volume", "prune", "-af"]).or_else(|_| ask(&["volume", "prune", "-f"]))?.contains("old")
        );
    }
    cluster.finish()
}
