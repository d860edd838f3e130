//! Automatic snapshots: the one before a release, and their space.

use super::app::App;
use crate::routes::{await_output, printed, shoal, write};
use anyhow::{Context, Result, ensure};
use dev_cluster::DiskImage;
use std::fs;
use tests::cluster::{SOON, TestCluster};

const STACK: &str = r#"
services:
  migrate: {image: "test:1", command: [sh, -c, "cd /data; STEP"], volumes: ["data:/data"]}
  db:
    image: test:1
    command: [/bin/sleep, "1000000"]
    stop_signal: SIGKILL
    volumes: ["data:/data"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 100ms}}
volumes: {data: {}}
"#;

#[test]
fn a_bad_migration_is_undone_without_any_option() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    shoal(&cluster, "swarm update --volume-backup default")?;
    cluster.load_busybox()?;
    let deploy = |stack: &str, step: &str| {
        let file = write(&cluster, "app.yaml", &STACK.replace("STEP", step))?;
        printed(&cluster, &format!("stack deploy -c {file} {stack}"))
    };
    let app = App { cluster: &cluster };
    deploy("app", "true")?;
    app.write("order")?;
    let output = deploy("app", "echo -n damaged >note")?;
    let id = output
        .split_once("Snapshot ")
        .and_then(|(_, rest)| rest.split(' ').next())
        .context(output.clone())?;
    app.await_note("m1", "damaged")?;
    await_output(&cluster, "stack snapshots -q app", &[id])?;
    shoal(&cluster, &format!("stack restore --snapshot {id} app"))?;
    app.await_note("m1", "order")?;
    await_output(
        &cluster,
        "status",
        &["notice", "only the manager's disk has the backup key", "same server"],
    )?;

    deploy("staging", "echo -n ' migrated' >>note")?;
    shoal(&cluster, &format!("stack restore --from app --snapshot {id} staging"))?;
    ensure!(shoal(&cluster, "exec staging_db cat /data/note")? == "order migrated");
    deploy("app", "echo -n damaged >note")?;
    app.await_note("m1", "damaged").context("the next deployment repeats the step")?;
    cluster.finish()
}

#[test]
fn snapshots_give_way_to_the_application() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let directory = cluster.node("m1").data_dir().join("repositories");
    let disk = DiskImage::create(&cluster.dir().join("disk"), &directory, 64)?;
    let app = App::start(&cluster, "m1")?;
    let kept = app.snapshot()?;
    app.sh("busybox dd if=/dev/urandom of=table bs=1M count=40")?;
    shoal(&cluster, "swarm update --volume-backup default")?;
    let file = write(&cluster, "app.yaml", &STACK.replace("STEP", "true"))?;
    shoal(&cluster, &format!("stack deploy -c {file} app")).context("a failed snapshot blocks no release")?;
    await_output(&cluster, "status", &["app_data", "automatic snapshots may use"])?;

    app.sh("busybox dd if=/dev/urandom of=table bs=1M count=10")?;
    shoal(&cluster, "volume update --backup @yearly app_data")?;
    let file = write(&cluster, "app.yaml", &STACK.replace("STEP", "true; true"))?;
    shoal(&cluster, &format!("stack deploy -c {file} app"))?;
    let count = || Ok::<_, anyhow::Error>(shoal(&cluster, "volume snapshot ls -q app_data")?.lines().count());
    cluster.wait_until("the release's snapshot is stored", SOON, || Ok(count()? == 2))?;
    let ballast = disk.leave_free(1 << 20)?;
    cluster.wait_until("the snapshot gives way", 2 * SOON, || Ok(count()? == 1))?;
    app.expect_snapshots(&[&kept])?;
    fs::remove_file(ballast)?;
    drop(disk);
    cluster.finish()
}
