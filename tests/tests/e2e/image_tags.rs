//! Tags that move in their registry, and pulls that fail.

use crate::{images::registry::Registry, routes::write};
use anyhow::{Result, ensure};
use serde_json::json;
use tests::{cluster::TestCluster, images};

#[test]
fn tasks_follow_a_registry_tag_and_fall_back_to_the_local_image() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let archive = cluster.dir().join("app.tar");
    let build = |name: &str, version: u32| {
        let env = ["PATH=/bin".to_owned(), format!("VERSION={version}")];
        images::busybox(
            &archive,
            name,
            json!({ "Cmd": ["sleep", "1000000"], "Env": env, "StopSignal": "SIGKILL" }),
        )
    };
    let push = |version| build("app:1", version).and_then(|()| registry.push(&cluster, &archive, "app:1"));
    let redeploy = || -> Result<String> {
        cluster.shoal(&["service", "update", "-q", "--force", "app"])?;
        cluster.shoal(&["exec", "app.1", "sh", "-c", "echo $VERSION"])
    };
    let app = push(1)?;
    cluster.shoal(&[
        "service",
        "create",
        "-q",
        "--no-resolve-image",
        "--update-monitor",
        "100ms",
        "--name",
        "app",
        &app,
    ])?;

    push(2)?;
    let standalone = cluster.shoal(&["run", "--rm", &app, "sh", "-c", "echo $VERSION"])?;
    ensure!(standalone.trim() == "1", "`run` must not check the tag: {standalone}");
    ensure!(redeploy()?.trim() == "2", "the task must get the new image");

    build(&app, 3)?;
    cluster.shoal(&["image", "load", "-i", &archive.display().to_string()])?;
    ensure!(redeploy()?.trim() == "3", "a loaded image must not be replaced");

    cluster.shoal(&["image", "pull", "-q", &app])?;
    drop(registry);
    ensure!(redeploy()?.trim() == "2", "without the registry, the task must get the local image");
    cluster.finish()
}

#[test]
fn a_local_copy_of_a_pushed_image_changes_no_service() -> Result<()> {
    const IMAGE: &str = "shoal.internal/web:1";
    let cluster = TestCluster::start(1, 0)?;
    let archive = cluster.dir().join("web.tar");
    images::busybox(&archive, IMAGE, json!({ "Cmd": ["sleep", "1000000"], "StopSignal": "SIGKILL" }))?;
    let load = || cluster.shoal(&["image", "load", "-i", &archive.display().to_string()]);
    let file = write(&cluster, "compose.yaml", &format!("services: {{web: {{image: '{IMAGE}'}}}}"))?;
    load()?;
    cluster.shoal(&["image", "push", IMAGE])?;
    cluster.shoal(&["stack", "deploy", "-c", &file, "site"])?;
    let tasks = cluster.running("site_web")?;
    load()?;
    cluster.shoal(&["stack", "deploy", "-c", &file, "site"])?;
    ensure!(cluster.running("site_web")? == tasks, "the task was replaced");
    cluster.shoal(&["stack", "rm", "site"])?;
    cluster.finish()
}
