//! Each matching branch gets a stack beside production, from the same unedited file.

use super::{await_run, source, start_cluster, working_copy::WorkingCopy};
use crate::{
    routes::{await_output, client::Client, rejected, shoal},
    shop::gitea::{self, Gitea, PASSWORD, USER},
};
use anyhow::{Result, ensure};
use serde_json::json;
use std::fs;
use tests::{
    cluster::{SOON, TestCluster},
    typed::with_input,
};

const SHOP: &str = r#"
services:
  web:
    image: test:1
    stop_signal: SIGKILL
    command: [httpd, -f, -h, /site]
    environment: {KEY: "${KEY:-none}", COLOR: "${COLOR:-none}"}
    ports: ["8080:80"]
    x-routes: ["shop.test:80"]
    volumes: ["./site:/site:ro", "data:/data"]
    deploy: {update_config: {monitor: 1ms}}
volumes:
  data: {name: shop_orders}
"#;

fn push_branch(copy: &WorkingCopy, branch: &str) -> Result<String> {
    copy.git(&["add", "--all"])?;
    copy.git(&["commit", "--quiet", "--allow-empty", "--message", "Work"])?;
    copy.git(&["push", "--quiet", "--force", "origin", &format!("HEAD:{branch}")])?;
    copy.git(&["rev-parse", "HEAD"])
}

fn await_stacks(cluster: &TestCluster, expected: &str) -> Result<()> {
    cluster.wait_until(&format!("the stacks are {expected}"), 3 * SOON, || {
        let listed = shoal(cluster, "stack ls --format {{.Name}}")?.replace('\n', " ");
        ensure!(listed == expected, "{listed}");
        Ok(true)
    })
}

#[test]
fn a_branch_has_a_preview_from_its_first_push_to_its_deletion() -> Result<()> {
    let Some(binary) = gitea::installed() else { return Ok(()) };
    let cluster = start_cluster()?;
    let forge = Gitea::start(&cluster, &binary)?;
    let copy = WorkingCopy::init(&cluster, &cluster.dir().join("shop"), &forge.create_repository("shop")?)?;
    copy.write("compose.yaml", SHOP)?;
    copy.write("site/index.html", "main")?;
    copy.push("Add the shop")?;
    let follow = |variables: &str, options: &[&str]| -> Result<()> {
        let (file, url) = (cluster.dir().join("variables").display().to_string(), forge.https_url("shop"));
        fs::write(&file, variables)?;
        let common =
            ["stack", "follow", "--password-stdin", "--ca-file", &forge.ca_file, "--env-file", &file];
        let args = [&common[..], options, &["shop", &url]].concat();
        let output = with_input(cluster.spawn_with_input("m1", &args)?, PASSWORD.into())?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    };
    let run =
        |stack: &str, script: &str| cluster.shoal(&["exec", &format!("{stack}_web"), "sh", "-c", script]);
    follow("KEY=production", &[])?;
    run("shop", "touch /data/order")?;
    let production = cluster.running("shop_web")?;
    follow("COLOR=teal", &["--branches", "fix/*", "--max-previews", "1"])?;
    let config =
        json!({"url": source(&cluster, "m1", "shop-previews")?["Git"]["Webhook"], "content_type": "json"});
    let hook = json!({"type": "gitea", "active": true, "config": config, "events": ["push", "delete"]});
    forge.post(&format!("repos/{USER}/shop/hooks"), &hook)?;

    copy.write("site/index.html", "cart")?;
    push_branch(&copy, "refs/heads/other")?;
    let commit = push_branch(&copy, "refs/heads/fix/$(Cart)")?;
    await_run(&cluster, "shop-fix-cart", &commit, "succeeded")?;
    ensure!(
        run("shop-fix-cart", "echo $KEY $COLOR $(ls /data) $(cat /site/index.html)")? == "none teal cart\n"
    );
    Client::internal(&cluster)?.await_status("https://shop-fix-cart.shop.test/", 200)?;
    push_branch(&copy, "refs/heads/fix/next")?;
    await_output(
        &cluster,
        "stack source shop-previews",
        &["fix/$(Cart)", "https://shop-fix-cart.shop.test", "waiting"],
    )?;

    shoal(&cluster, "stack env set shop-previews COLOR=plum")?;
    cluster.wait_until("the preview has the new variable", 3 * SOON, || {
        Ok(run("shop-fix-cart", "echo $COLOR")? == "plum\n")
    })?;
    let file = copy.path.join("compose.override.yaml").display().to_string();
    fs::write(&file, "services: {web: {image: 'test:1'}}")?;
    rejected(&cluster, &format!("stack deploy -c {file} shop-fix-cart"), "is the preview of a branch")?;
    fs::write(&file, "volumes: {data: {external: true}}")?;
    let commit = push_branch(&copy, "refs/heads/fix/$(Cart)")?;
    await_run(&cluster, "shop-fix-cart", &commit, "failed")?;
    ensure!(run("shop-fix-cart", "ls /data")?.is_empty());

    copy.git(&["push", "--quiet", "origin", "--delete", "fix/$(Cart)"])?;
    await_stacks(&cluster, "shop shop-fix-next shop-previews")?;
    ensure!(!shoal(&cluster, "volume ls --cluster")?.contains("shop-fix-cart"));
    let commit = copy.git(&["rev-parse", "HEAD^"])?;
    await_run(&cluster, "shop-fix-next", &commit, "succeeded")?;
    shoal(&cluster, "stack unfollow shop-fix-next")?;
    ensure!(!shoal(&cluster, "stack ls")?.contains("expires"));
    fs::remove_file(&file)?;
    let commit = push_branch(&copy, "refs/heads/fix/last")?;
    await_run(&cluster, "shop-fix-last", &commit, "succeeded")?;
    rejected(&cluster, "stack rm shop-previews", "has previews")?;
    rejected(&cluster, "stack rm --volumes shop-previews", "snapshots: shop-fix-last")?;
    shoal(&cluster, "stack rm --volumes --force shop-previews")?;
    await_stacks(&cluster, "shop shop-fix-next")?;
    ensure!(cluster.running("shop_web")? == production && run("shop", "ls /data")? == "order\n");
    shoal(&cluster, "stack rm --volumes --snapshots --force shop shop-fix-next")?;
    shoal(&cluster, "swarm update --dashboard none")?;
    drop(forge);
    cluster.finish()
}
