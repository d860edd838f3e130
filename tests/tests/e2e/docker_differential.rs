//! Shoal responds to container, exec, image, network and volume requests as Debian's dockerd does.
//!
//! The comparison is `tests/docker/differential/main.py`. `DOCKERD_ROOT` names the directory into which `deploy/check long`
//! unpacks dockerd.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::{env, path::Path, process::Command};
use tests::{cluster::TestCluster, images};

/// The exit code of the comparison if the known differences are those of another version of dockerd.
const OTHER_VERSION: i32 = 77;

#[test]
fn responses_and_effects_match_dockerd() -> Result<()> {
    let Some(dockerd) = env::var_os("DOCKERD_ROOT") else {
        test_skip::missing_tool("dockerd in DOCKERD_ROOT");
        return Ok(());
    };
    let cluster = TestCluster::standalone()?;
    let archive = cluster.dir().join("differential.tar");
    write_image(&archive)?;

    let mut comparison = Command::new("python3");
    comparison.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("docker/differential/main.py"));
    comparison.arg("--shoal-socket").arg(cluster.node("m1").docker_socket());
    comparison.arg("--dockerd-root").arg(dockerd).arg("--image").arg(&archive);
    let status = comparison.status().context("cannot run python3")?;
    if status.code() == Some(OTHER_VERSION) {
        test_skip::missing_tool("the version of dockerd that known_differences.toml describes");
        return cluster.finish();
    }
    ensure!(status.success(), "the comparison with dockerd failed ({status}): see its output");
    cluster.finish()
}

/// Writes a busybox image with a creation time and a history, as a builder would.
fn write_image(path: &Path) -> Result<()> {
    let created = "2020-01-02T03:04:05Z";
    let layer = images::busybox_layer()?.into_inner()?;
    let mut config = images::config(&layer, json!({ "Cmd": ["sh"], "Env": ["PATH=/bin"] }));
    config["created"] = json!(created);
    config["history"] = json!([{ "created": created, "created_by": "ADD busybox /" }]);
    images::docker_archive(path, "test:1", &layer, &config)
}
