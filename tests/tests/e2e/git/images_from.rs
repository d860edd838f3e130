//! A followed stack that takes its images from another.

use super::{Server, await_run, new_key};
use crate::{
    routes::{rejected, shoal},
    stack_builds::image,
};
use anyhow::{Result, ensure};
use std::fs;
use tests::{cluster::TestCluster, typed::with_input};

const APP: &str = r#"
services:
  web:
    build: .
    command: /busybox sleep 100000
    stop_signal: SIGKILL
    deploy: {update_config: {monitor: 1ms}}
"#;

#[test]
fn production_gets_a_commit_only_after_staging_and_with_its_images() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let server = Server::start(&cluster)?;
    let key = new_key(&cluster.dir(), "shared_key")?;
    server.authorize(fs::read_to_string(key.with_extension("pub"))?.trim())?;
    server.copy.write("compose.yaml", APP)?;
    fs::copy("/bin/busybox", server.copy.path.join("busybox"))?;
    let push = |instruction: &str| {
        server.copy.write("Dockerfile", &format!("FROM scratch\nCOPY busybox /\n{instruction}\n"))?;
        server.copy.push("Change the image")
    };
    push("ENV VERSION=1")?;
    for options in [&["staging"][..], &["--images-from", "staging", "production"]] {
        let args = [&["stack", "follow", "--ssh-key-stdin"], options, &[&server.url]].concat();
        let output = with_input(cluster.spawn_with_input("m1", &args)?, fs::read(&key)?)?;
        ensure!(output.status.success(), "{output:?}");
    }
    let first = image(&cluster, "staging_web")?;
    ensure!(image(&cluster, "production_web")? == first);

    let broken = push("COPY missing /")?;
    rejected(&cluster, "stack sync staging", "missing")?;
    rejected(
        &cluster,
        "stack sync production",
        &format!("starts by itself later: waiting for stack staging to deploy commit {broken}"),
    )?;
    let source = shoal(&cluster, "stack source production")?;
    ensure!(source.contains("State:      waiting for stack staging\n"), "{source}");
    ensure!(image(&cluster, "production_web")? == first);

    let second = push("ENV VERSION=2")?;
    shoal(&cluster, "stack sync staging")?;
    await_run(&cluster, "production", &second, "succeeded")?;
    let tested = image(&cluster, "staging_web")?;
    ensure!(tested != first && image(&cluster, "production_web")? == tested);
    let history = shoal(&cluster, "stack history production")?;
    ensure!(history.contains(&second[..7]), "{history}");
    shoal(&cluster, "stack rm production staging")?;
    drop(server);
    cluster.finish()
}
