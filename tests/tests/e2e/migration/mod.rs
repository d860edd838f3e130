//! Starts the current binary on the archived data directories of a manager and a worker of each release, as after a reboot.
//!
//! With `SHOAL_WRITE=1`, the test of the release `SHOAL_RELEASE_BEFORE` first writes its archive, if that is missing, with the
//! binary `SHOAL_BIN_BEFORE`. An existing archive never changes.

use anyhow::{Context, Result, ensure};
use proto::{feature_level::FEATURE_LEVEL, wire::GetClusterRequest};
use serde_json::json;
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{
    cluster::{ANY_DISK, SOON, TestCluster, program_before},
    images,
};

const NODES: [&str; 2] = ["m1", "w1"];
/// The image has no program, which keeps the archives small: containers mount the host's.
const BUSYBOX: &str = "--mount type=bind,source=/bin/busybox,target=/busybox,readonly";

fn archive(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/e2e/migration/{release}.tar.gz"))
}

/// Runs a command line on a node with a given binary as the CLI.
fn cli(cluster: &TestCluster, binary: &Path, node: &str, line: &str) -> Result<()> {
    let output = cluster
        .client(fs::canonicalize(binary)?, &cluster.dir())
        .args(line.split_whitespace())
        .env("SHOAL_HOST", format!("unix://{}", cluster.node(node).socket().display()))
        .output()?;
    ensure!(output.status.success(), "shoal {line} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Runs tar in the directory that has the nodes' data directories.
fn tar(cluster: &TestCluster, action: &str, archive: &Path) -> Result<()> {
    let data_dir = cluster.node("m1").data_dir();
    let status = Command::new("tar")
        .args([action, "--gzip", "--sparse", "--numeric-owner", "--xattrs", "--xattrs-include=*", "--file"])
        .arg(archive)
        // A megabyte of random bytes, which the daemon writes again.
        .arg("--exclude=images/reserve/room")
        .args(NODES)
        .current_dir(data_dir.parent().context("the data directory has no parent")?)
        .status()?;
    ensure!(status.success(), "tar {action} {} failed", archive.display());
    Ok(())
}

/// Creates a stack with data, a secret and a config, and a standalone container with an anonymous volume, and archives the nodes.
fn write_archive(release: &str, binary: &Path) -> Result<()> {
    let cluster = TestCluster::start_as(binary, 1, 1, &ANY_DISK)?;
    let image = cluster.dir().join("image.tar");
    images::archive(&image, "empty:1", &images::layer_of_file("from-image", b"image\n")?, json!({}))?;
    fs::write(cluster.dir().join("compose.yaml"), include_str!("compose.yaml"))?;
    fs::write(cluster.dir().join("password"), "secret\n")?;
    for node in NODES {
        cli(&cluster, binary, node, "image load -i image.tar")?;
    }
    for line in [
        "swarm update --cert-expiry 87600h",
        // The nodes renew their certificates for the new CA, with that lifetime.
        "swarm ca --rotate --quiet",
        "stack deploy -c compose.yaml shop",
        "exec shop_db /busybox cp /from-image /data/row",
        &format!("run -d --name single -v /data {BUSYBOX} empty:1 /busybox sleep 1000000"),
        "exec single /busybox cp /from-image /data/row",
        "exec single /busybox cp /from-image /layer",
        "stop -t 0 single",
    ] {
        cli(&cluster, binary, "m1", line)?;
    }
    // The worker loses power, and the manager shuts down cleanly.
    cluster.on(cluster.node("m1").stop())?;
    for node in NODES {
        cluster.on(cluster.node(node).power_off())?;
    }
    tar(&cluster, "--create", &archive(release))
}

fn check_migration(release: &str) -> Result<()> {
    let is_requested = env::var_os("SHOAL_WRITE").is_some()
        && env::var("SHOAL_RELEASE_BEFORE").is_ok_and(|it| it == release);
    if is_requested && !archive(release).exists() {
        write_archive(release, &program_before().context("SHOAL_BIN_BEFORE is not set")?)?;
    }
    let cluster = TestCluster::start_with(1, 1, &ANY_DISK)?;
    for node in NODES {
        cluster.on(cluster.node(node).power_off())?;
        fs::remove_dir_all(cluster.node(node).data_dir())?;
    }
    tar(&cluster, "--extract", &archive(release))?;
    for node in NODES {
        cluster.on(cluster.node(node).start())?;
    }

    let shoal = |line: &str| cluster.shoal(&Vec::from_iter(line.split_whitespace()));
    let read_all = "exec shop_db /busybox cat /data/row /run/secrets/password /settings";
    cluster.wait_until("the stack runs again", SOON, || Ok(shoal(read_all)? == "image\nsecret\nconfig"))?;
    let client = cluster.on(cluster.node("m1").client())?;
    cluster.wait_until("the cluster has the current feature level", SOON, || {
        let mut control = client.control();
        cluster.call(async move {
            Ok(control.get_cluster(GetClusterRequest {}).await?.into_inner().feature_level == FEATURE_LEVEL)
        })
    })?;
    let volumes = shoal("volume ls --cluster --format {{.Name}}@{{.Node}}")?;
    ensure!(volumes.lines().any(|line| line == "shop_data@w1"), "{volumes}");

    shoal("start single")?;
    assert_eq!(shoal("exec single /busybox cat /data/row /layer")?, "image\nimage\n");
    shoal("service update -q --force --update-monitor 100ms shop_db")?;
    assert_eq!(shoal(read_all)?, "image\nsecret\nconfig");
    shoal("rm -f -v single")?;
    shoal("stack rm shop")?;
    cluster.finish()
}

#[test]
fn the_data_of_0_1_opens() -> Result<()> {
    check_migration("0.1")
}

#[test]
fn the_data_of_0_2_opens() -> Result<()> {
    check_migration("0.2")
}

#[test]
fn the_data_of_0_3_opens() -> Result<()> {
    check_migration("0.3")
}

#[test]
fn the_data_of_0_4_opens() -> Result<()> {
    check_migration("0.4")
}
