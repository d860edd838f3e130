//! The shop, deployed by pushes to a private repository with a private submodule.

use super::{
    fixture::Shop,
    gitea::{self, DASHBOARD, Gitea, PASSWORD, USER},
    releases::{leader_without_web, restart_as_follower, under_load},
};
use crate::{
    git::{await_run, follow_with_key, source, working_copy::WorkingCopy},
    routes::{await_output, shoal, write},
};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::net::{TcpListener, TcpStream};
use tests::{
    cluster::{SOON, TestCluster, inside},
    typed::with_input,
};

const FILES: &str = "--compose-file=compose.yaml,compose.routes.yaml";

#[test]
fn pushes_to_a_forge_deploy_the_shop() -> Result<()> {
    let Some(binary) = gitea::installed() else { return Ok(()) };
    let cluster = TestCluster::start_with(1, 2, &["--alert-delay=2s"])?;
    cluster.tolerate_slow_restarts()?;
    cluster.ignore_machine_load()?;
    shoal(&cluster, &format!("swarm update --dashboard {DASHBOARD}"))?;
    let forge = Gitea::start(&cluster, &binary)?;
    let mut shop = Shop::prepare(&cluster)?;
    let copy = publish(&shop, &forge)?;

    follow_over_ssh(&shop, &forge)?;
    shop.check_and_add("deploy")?;
    under_load(&shop, || {
        shop.edit("shop.py", r#""ok\n""#, r#""v2\n""#)?;
        await_run(&cluster, "shop", &copy.push("Answer with v2")?, "succeeded")?;
        ensure!(shop.routed("/healthz")? == "v2\n", "web runs the old code");
        shop.expect_migration();
        break_a_migration(&shop, &copy)
    })?;
    shop.check_and_add("revert")?;

    let args = [
        "stack",
        "follow",
        "--password-stdin",
        "--ca-file",
        &forge.ca_file,
        FILES,
        "shop",
        &forge.https_url("shop"),
    ];
    let before = shop.tasks()?;
    let output = with_input(cluster.spawn_with_input("m1", &args)?, PASSWORD.into())?;
    ensure!(output.status.success() && shop.tasks()? == before, "{output:?}");
    kill_the_leader_during_a_build(&shop, &copy)?;
    shop.check_and_add("leader")?;

    shop.shoal(&["stack", "rm", "shop"])?;
    shoal(&cluster, "swarm update --dashboard none")?;
    drop(forge);
    cluster.finish()
}

/// Pushes the shop, with nginx's configuration in a submodule and without its password.
fn publish(shop: &Shop<'_>, forge: &Gitea<'_>) -> Result<WorkingCopy> {
    let cluster = shop.cluster;
    let theme = WorkingCopy::init(cluster, &cluster.dir().join("theme"), &forge.create_repository("theme")?)?;
    let copy = WorkingCopy::init(cluster, &shop.project, &forge.create_repository("shop")?)?;
    std::fs::rename(copy.path.join("nginx.conf"), theme.path.join("nginx.conf"))?;
    std::fs::remove_file(copy.path.join("db_password.txt"))?;
    theme.push("Add the configuration")?;
    copy.git(&["submodule", "--quiet", "add", "../theme.git", "theme"])?;
    shop.edit("compose.yaml", "./nginx.conf", "./theme/nginx.conf")?;
    shop.edit("compose.yaml", "{file: db_password.txt}", "{environment: DB_PASSWORD}")?;
    // An operator of one stack builds only on images of registries and of that stack.
    for command in ["tag example-python:1", "push"] {
        shoal(cluster, &format!("image {command} shoal.internal/shop/python:1"))?;
    }
    shop.edit("Dockerfile", "FROM example-python:1", "FROM shoal.internal/shop/python:1")?;
    copy.push("Add the shop")?;
    Ok(copy)
}

fn follow_over_ssh(shop: &Shop<'_>, forge: &Gitea<'_>) -> Result<()> {
    let variables = write(shop.cluster, "prod.env", "DB_PASSWORD=from-stack-env\nSHOP_TLS=off\n")?;
    let args = ["--env-file", &variables, FILES, "shop", &forge.ssh_url("shop")];
    let output = follow_with_key(shop.cluster, &args, |key, webhook| {
        for name in ["theme", "shop"] {
            forge.post(
                &format!("repos/{USER}/{name}/keys"),
                &json!({"title": "shoal", "key": key, "read_only": true}),
            )?;
        }
        let config = json!({"url": webhook, "content_type": "json"});
        forge.post(
            &format!("repos/{USER}/shop/hooks"),
            &json!({"type": "gitea", "active": true, "config": config}),
        )
    })?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    ensure!(shop.shoal(&["exec", "shop_db", "cat", "/run/secrets/db_password"])? == "from-stack-env");
    shop.cluster.wait_until("the routes serve web", SOON, || Ok(shop.routed("/healthz")? == "ok\n"))
}

fn break_a_migration(shop: &Shop<'_>, copy: &WorkingCopy) -> Result<()> {
    let (cluster, before) = (shop.cluster, shop.tasks()?);
    shop.edit(
        "shop.py",
        "insert into migrations",
        "alter table products add stock no_such_type; insert into migrations",
    )?;
    let commit = copy.push("Add the stock")?;
    await_run(cluster, "shop", &commit, "failed")?;
    await_output(
        cluster,
        "alert ls --format json",
        &["source/shop", &commit[..8], "service shop_migrate did not converge"],
    )?;
    cluster.wait_until("only the old tasks run", SOON, || Ok(shop.tasks()? == before))?;
    copy.git(&["revert", "--no-commit", "HEAD"])?;
    await_run(cluster, "shop", &copy.push("Revert the stock")?, "succeeded")?;
    shop.expect_migration();
    cluster.wait_until("the alert resolves", SOON, || {
        Ok(!shoal(cluster, "alert ls --format json")?.contains("source/shop"))
    })
}

/// The build waits until the test closes a connection, which it does only for the new leader's.
fn kill_the_leader_during_a_build(shop: &Shop<'_>, copy: &WorkingCopy) -> Result<()> {
    let cluster = shop.cluster;
    cluster.shoal(&["node", "promote", "w1", "w2"])?;
    let leader = leader_without_web(cluster)?;
    let gate = inside(&cluster.outside(), || TcpListener::bind((cluster.outside_addr(), 7000)))??;
    gate.set_nonblocking(true)?;
    let await_build = || -> Result<TcpStream> {
        let mut stream = None;
        cluster
            .wait_until("a build connects", 2 * SOON, || Ok(stream.replace(gate.accept()?.0).is_none()))?;
        stream.context("no connection")
    };
    let wait = format!(
        "RUN python3 -c \"import socket; socket.create_connection(('{}', 7000)).recv(1)\"",
        cluster.outside_addr()
    );
    shop.edit("Dockerfile", "WORKDIR", &format!("{wait}\nWORKDIR"))?;
    shop.edit("shop.py", r#""v2\n""#, r#""v3\n""#)?;
    let commit = copy.push("Answer with v3")?;
    // The new URL has a new webhook, so this also tests the command through a context.
    shop.shoal(&["stack", "sync", "--detach", "shop"])?;
    let _first = await_build()?;
    let runs =
        || Ok::<_, anyhow::Error>(source(cluster, "m1", "shop")?["Git"]["Runs"].as_array().map(Vec::len));
    let count = runs()?;
    cluster.on(cluster.node(&leader).kill())?;
    let second = await_build()?;
    restart_as_follower(cluster, &leader)?;
    drop((second, gate));
    await_run(cluster, "shop", &commit, "succeeded")?;
    shop.expect_migration();
    ensure!(runs()? == count && shop.routed("/healthz")? == "v3\n");
    Ok(())
}
