//! A run deploys only a change, and only once.

use super::{Server, await_run, new_key, source};
use crate::routes::{printed, rejected, shoal};
use anyhow::{Result, ensure};
use std::fs;
use tests::{
    cluster::{SOON, TestCluster},
    typed::with_input,
};

const APP: &str = r#"
services:
  web:
    build: {context: .., dockerfile_inline: "FROM scratch\nCOPY busybox /\nCOPY app/version /"}
    command: /busybox sleep 100000
    stop_signal: SIGKILL
    env_file: [{path: web.env, format: raw}]
    environment: {BANNER: "${BANNER:-}"}
    deploy: {replicas: 1, update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
"#;

#[test]
fn manual_scaling_and_a_rollback_survive_unrelated_commits_and_variables() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let (server, key) = (Server::start(&cluster)?, new_key(&cluster.dir(), "key")?);
    server.authorize(fs::read_to_string(key.with_extension("pub"))?.trim())?;
    server.copy.write("app/compose.yaml", APP)?;
    server.copy.write("app/version", "1")?;
    fs::copy("/bin/busybox", server.copy.path.join("busybox"))?;
    server.copy.push("Add the app")?;
    let [web, db] = ["web.env", "db.env"].map(|name| cluster.dir().join(name).display().to_string());
    fs::write(&web, "PASSWORD=web")?;
    fs::write(&db, "PASSWORD=db\nROOT=db")?;
    let url = format!("{}#main:app", server.url);
    // Following again starts a run at once, which a commit does only with a webhook.
    let follow = || {
        let args = ["stack", "follow", "--ssh-key-stdin", "--env-file", &web, "--env-file", &db, "app", &url];
        let output = with_input(cluster.spawn_with_input("m1", &args)?, fs::read(&key)?)?;
        anyhow::Ok((output.status.success(), String::from_utf8(output.stderr)?))
    };
    let in_task = |script: &str| cluster.shoal(&["exec", "app_web.1", "/busybox", "sh", "-c", script]);
    let await_version = |version: &str| {
        cluster.wait_until(&format!("version {version} runs"), SOON, || {
            Ok(in_task("/busybox cat /version")? == version)
        })
    };
    let (is_deployed, output) = follow()?;
    ensure!(is_deployed && in_task("echo $PASSWORD $ROOT")? == "web\n", "{output}");

    shoal(&cluster, "service scale app_web=2")?;
    server.copy.write("README", "Not part of the image")?;
    server.copy.write("app/compose.yaml", &format!("# A comment{APP}"))?;
    let commit = server.copy.push("Edit the documentation")?;
    let (is_deployed, output) = follow()?;
    ensure!(is_deployed && output.contains("nothing is deployed"), "{output}");
    await_run(&cluster, "app", &commit, "succeeded")?;
    ensure!(cluster.running("app_web")?.len() == 2);

    server.copy.write("app/version", "2")?;
    let commit = server.copy.push("Release version 2")?;
    ensure!(
        shoal(&cluster, "stack sync --dry-run app")?
            .contains(&format!("-> {} Release version 2", &commit[..8]))
    );
    ensure!(follow()?.0);
    await_version("2")?;
    ensure!(shoal(&cluster, "service rollback --dry-run app_web")?.contains("Image"));
    ensure!(source(&cluster, "m1", "app")?["Git"]["RolledBack"] == false);
    shoal(&cluster, "service rollback app_web")?;
    ensure!(printed(&cluster, "stack ls")?.contains("was rolled back"));
    rejected(&cluster, "stack env set app BANNER=sale", "a user has rolled this version back")?;
    server.copy.push("Change nothing")?;
    ensure!(!follow()?.0);
    await_version("1")?;
    shoal(&cluster, "stack sync app")?;
    ensure!(in_task("echo $BANNER $(/busybox cat /version)")? == "sale 2\n");

    shoal(&cluster, "service rm app_web")?;
    cluster.wait_until("the service is gone", SOON, || {
        Ok(cluster.refused(&["service", "inspect", "app_web"]).is_ok())
    })?;
    let (is_deployed, output) = follow()?;
    ensure!(is_deployed && !output.contains("nothing is deployed"), "{output}");
    await_version("2")?;
    shoal(&cluster, "stack rm app")?;
    drop(server);
    cluster.finish()
}
