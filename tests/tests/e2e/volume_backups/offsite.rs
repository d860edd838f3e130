//! A worker's volume with copies on m1 and in a bucket: faults of both, and access to them.

use super::{
    app::App,
    bucket::{Bucket, READER, SECRET, WRITER, seaweedfs},
    failed, newest, succeeded,
};
use crate::{
    access::{
        people::{done, refused},
        user_token,
    },
    routes::{await_output, printed, rejected, shoal},
};
use anyhow::{Context, Result, ensure};
use std::fs;
use tests::cluster::{SOON, TestCluster};

#[test]
fn either_copy_replaces_the_other_and_users_reach_only_their_own() -> Result<()> {
    let Some(seaweedfs) = seaweedfs() else { return Ok(()) };
    let cluster = TestCluster::start(1, 1)?;
    cluster.tolerate_slow_restarts()?;
    let bucket = Bucket::start(&cluster, &seaweedfs)?;
    let app = App::start(&cluster, "w1")?;
    // The pack with the files' contents is then the largest.
    app.sh("busybox head -c 100000 /dev/urandom >random")?;

    failed(bucket.run(&cluster, "target set", WRITER, "mistyped")?, "access denied")?;
    let good = app.snapshot()?;
    succeeded(&cluster, bucket.run(&cluster, "target set --verify-limit 1G", WRITER, SECRET)?)?;
    succeeded(&cluster, bucket.run(&cluster, "target set", WRITER, SECRET)?)?;
    // The copy below shows that the rejected credentials were not stored.
    failed(bucket.run(&cluster, "target set", READER, SECRET)?, "access denied")?;
    let shown = printed(&cluster, "swarm backup target show")?;
    ensure!(shown.contains(&bucket.url) && !shown.contains(SECRET), "{shown}");
    ensure!(shown.contains("Verify limit: 1 GiB a day"), "{shown}");
    cluster.wait_until("the earlier snapshot follows the new bucket", 3 * SOON, || {
        Ok(newest(&cluster, "app_data", "Copies")? == "m1, bucket")
    })?;

    check_access(&cluster, &good)?;
    restore_despite_a_damaged_pack(&app)?;

    drop(bucket);
    app.write("third")?;
    rejected(&cluster, "volume snapshot create app_data", "cannot connect to")?;
    ensure!(newest(&cluster, "app_data", "Copies")? == "m1");
    await_output(&cluster, "status", &["app_data: backup failed"])?;
    shoal(&cluster, &format!("volume restore --snapshot {good} --as copy app_data"))?;
    app.await_copy("w1", "copy", "first")?;
    for node in cluster.names() {
        ensure!(
            !fs::read_to_string(cluster.node(&node).log())?.contains(SECRET),
            "{node} logs the secret key"
        );
    }
    cluster.finish()
}

fn check_access(cluster: &TestCluster, snapshot: &str) -> Result<()> {
    let manager = cluster.node("m1").addr();
    for stack in ["app", "blog"] {
        let token = user_token(cluster, stack, "operator", &[stack])?;
        done(cluster, &format!("context create --host {manager}:2377 --token {token} {stack}"))?;
    }
    ensure!(done(cluster, "--context app volume snapshot ls -q")?.trim() == snapshot);
    ensure!(done(cluster, "--context blog volume snapshot ls -q")?.is_empty());
    let archive = cluster.dir().join("data.tar");
    let download = format!("volume restore -o {} app_data", archive.display());
    for command in [
        download.as_str(),
        "volume restore --as blog_data app_data",
        "volume snapshot create app_data",
        "volume snapshot rm --all app_data",
        "volume update --backup off app_data",
        "volume move app_data m1",
    ] {
        refused(cluster, &format!("--context blog {command}"), "outside your stacks")?;
    }
    refused(cluster, "--context app volume restore --as blog_data app_data", "outside your stacks")?;
    ensure!(!archive.exists());
    done(cluster, &format!("--context app {download}"))?;
    let files = cluster.dir().join("files");
    tar::Archive::new(fs::File::open(archive)?).unpack(&files)?;
    ensure!(fs::read_to_string(files.join("_data/note"))? == "first");
    Ok(())
}

/// Damages the copy on m1, restores from the bucket, and waits until m1 has an intact copy again.
fn restore_despite_a_damaged_pack(app: &App<'_>) -> Result<()> {
    let mut packs = Vec::new();
    for directory in fs::read_dir(app.repository("m1")?.join("data"))? {
        for pack in fs::read_dir(directory?.path())? {
            let pack = pack?;
            packs.push((pack.metadata()?.len(), pack.path()));
        }
    }
    let (_, path) = packs.into_iter().max().context("the repository has no pack")?;
    let mut bytes = fs::read(&path)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes)?;

    let checksum = app.sh("busybox sha256sum random")?;
    app.write("second")?;
    let output = printed(app.cluster, "volume restore app_data")?;
    ensure!(output.contains("used another copy"), "{output}");
    app.await_note("w1", "first")?;
    ensure!(app.sh("busybox sha256sum random")? == checksum);
    app.cluster.wait_until("the repository on m1 is replaced", 3 * SOON, || {
        Ok(!String::from_utf8(app.cluster.run("m1", &["status"])?.stdout)?.contains("is damaged"))
    })?;
    ensure!(newest(app.cluster, "app_data", "Copies")? == "m1, bucket");
    shoal(app.cluster, "volume snapshot verify app_data").map(drop)
}
