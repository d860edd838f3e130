//! The volume commands, on one node and across the cluster. None takes a volume from a service.

use crate::access::{
    people::{done, refused},
    user_token,
};
use anyhow::{Result, ensure};
use std::fs;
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

    let create = "service create -d --name split --replicas 2 --replicas-max-per-node 1 --mount source=files,target=/data test:1";
    let error = cluster.refused(&Vec::from_iter(create.split(' ')))?;
    ensure!(
        error.contains("volume files is on one node") && error.contains("`volume-label=shoal.anywhere=true`"),
        "{error}"
    );
    cluster.finish()
}

const SHOP: &str = "
services:
  db: {image: 'test:1', stop_signal: SIGKILL, volumes: ['data:/data']}
  web: {image: 'test:1', stop_signal: SIGKILL, volumes: ['media:/media']}
volumes:
  data:
  media: {external: true, name: shop_media}
";

#[test]
fn a_user_of_a_stack_manages_its_volumes_on_all_nodes() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_busybox()?;
    let (address, token) = (cluster.node("m1").addr(), user_token(&cluster, "eve", "operator", &["shop"])?);
    done(&cluster, &format!("context create --host {address}:2377 --token {token} eve"))?;
    let eve = |command: &str| done(&cluster, &format!("--context eve {command}"));
    let rejected =
        |command: &str, reason: &str| refused(&cluster, &format!("--context eve {command}"), reason);
    let expect_copies = |expected: &[&str]| -> Result<()> {
        let listed =
            eve("volume ls --filter name=data --format {{.Node}}:{{.Owner}}:{{.Status}}:{{.Services}}")?;
        ensure!(listed.lines().eq(expected.iter().copied()), "{listed}");
        Ok(())
    };
    let expect_warning = |args: &[&str]| -> Result<()> {
        let output = cluster.run("m1", args)?;
        let stderr = String::from_utf8(output.stderr)?;
        ensure!(
            output.status.success() && stderr.contains("volume shop_data: shop_db will wait"),
            "{stderr}"
        );
        Ok(())
    };
    let [archive, compose] =
        ["data.tar", "shop.yaml"].map(|name| cluster.dir().join(name).display().to_string());
    fs::write(&compose, SHOP)?;
    cluster.shoal(&["run", "--rm", "-v", "seed:/data", "test:1", "sh", "-c", "echo order >/data/rows"])?;
    cluster.shoal(&["volume", "export", "-o", &archive, "seed"])?;
    cluster.shoal(&["volume", "import", "-i", &archive, "--stack", "shop", "shop_media"])?;
    cluster.shoal(&["volume", "import", "-i", &archive, "--stack", "shop_prod", "shop_prod_data"])?;
    let import = |node: &str| eve(&format!("volume import -i {archive} --node {node} shop_data"));

    import("w1")?;
    import("w2")?;
    expect_copies(&["w1:shop:imported:", "w2:shop:imported:"])?;
    ensure!(eve("volume inspect --node w1 -f {{.Size}} shop_data")?.trim().parse::<u64>()? > 0);
    rejected("volume rm shop_data", "select one with --node")?;
    rejected("volume rm shop_prod_data", "outside your stacks")?;
    rejected("volume adopt --node m1 --stack shop shop_prod_data", "outside your stacks")?;
    rejected("volume adopt --node w2 --stack bank shop_data", "outside your stacks")?;

    eve("volume adopt --node w2 shop_data")?;
    cluster.shoal(&["stack", "deploy", "-c", &compose, "shop"])?;
    expect_copies(&["w1:shop:abandoned:", "w2:shop:used:shop_db"])?;
    rejected("volume rm --force --node w2 shop_data", "in use by service shop_db")?;
    eve("volume rm --node w1 shop_data")?;

    expect_warning(&["node", "drain", "--keep-volumes", "w2"])?;
    cluster.shoal_on("w2", &["swarm", "leave", "--force"])?;
    expect_warning(&["node", "rm", "--force", "w2"])?;
    expect_copies(&["w2:shop:lost:shop_db"])?;
    rejected("volume rm --node w2 shop_data", "shop_db is waiting for it")?;
    let restore = || {
        import("w1")?;
        cluster.wait_until("the database runs on the import", SOON, || {
            Ok(cluster.run("m1", &["exec", "shop_db", "cat", "/data/rows"])?.stdout == b"order\n")
        })
    };
    restore()?;

    cluster.shoal(&["service", "scale", "shop_db=0"])?;
    fs::remove_dir_all(cluster.node("w1").data_dir().join("volumes/shop_data"))?;
    cluster.shoal(&["service", "scale", "--detach", "shop_db=1"])?;
    cluster.wait_until("the task is rejected", SOON, || {
        Ok(cluster.shoal(&["service", "ps", "--no-trunc", "shop_db"])?.contains("`shop_data` has vanished"))
    })?;
    restore()?;

    let declined =
        with_input(cluster.spawn_with_input("m1", &["stack", "rm", "--volumes", "shop"])?, "n\n".into())?;
    let prompt = String::from_utf8(declined.stderr)?;
    ensure!(prompt.contains("shop_data") && prompt.contains("nothing was changed"), "{prompt}");
    eve("stack rm shop")?;
    eve("stack rm --volumes --force shop")?;
    let left = cluster.shoal(&["volume", "ls", "--cluster", "-q"])?;
    ensure!(left == "seed\nshop_media\nshop_prod_data\n", "{left}");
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
