//! Interrupted uploads, a full disk, and missing copies.

use super::{ADDR, client::Client, credentials, manifest, replica_path, sha256};
use crate::images::disk_full::SmallDisk;
use anyhow::{Result, ensure};
use std::{fs, io::Write};
use tests::cluster::{SOON, TestCluster};

#[test]
fn failed_uploads_leave_nothing_and_missing_copies_are_reported() -> Result<()> {
    let cluster = TestCluster::start_with(1, 1, &["--registry-addr", ADDR])?;
    let root = replica_path(&cluster, "m1", "");
    fs::create_dir_all(&root)?;
    let _disk = SmallDisk::over(&root, 4)?;
    let otto = credentials(&cluster, "otto", "operator", &[])?;
    let client = Client { cluster: &cluster, node: "m1", credentials: &otto };
    let files = |directory: &str| {
        fs::read_dir(root.join(directory)).map(|entries| entries.flatten().collect::<Vec<_>>())
    };

    let upload = client.open("app")?;
    let mut stream = client.begin(&format!("PATCH {upload}"), &["Content-Length: 2000000"])?;
    stream.write_all(&vec![0; 1_000_000])?;
    cluster.wait_until("a part is written", SOON, || {
        Ok(files("uploads")?.iter().any(|file| file.metadata().is_ok_and(|file| file.len() > 0)))
    })?;
    drop(stream);
    cluster.wait_until("the interrupted upload is gone", SOON, || {
        Ok(files("uploads")?.is_empty() && client.call(&format!("GET {upload}"))?.status == 404)
    })?;

    let full = client.push_blob("app", &vec![0; 5 << 20])?.is(507)?;
    ensure!(full.text().contains("no space left"), "{}", full.text());
    ensure!(files("uploads")?.is_empty() && files("blobs")?.is_empty());

    let open = (0..64).map(|_| client.open("app")).collect::<Result<Vec<_>>>()?;
    client.push_blob("app", b"{}")?.fails(429, "TOOMANYREQUESTS")?;
    client.call(&format!("DELETE {}", open[0]))?.is(204)?;

    cluster.on(cluster.node("w1").stop())?;
    client.push_blob("app", b"{}")?.is(201)?;
    let pushed = client.push_manifest("app", "v1", &manifest(&[]))?.is(201)?;
    ensure!(pushed.header("warning").starts_with("299 - \"the image is stored on one node only"));

    // A client skips the blobs that exist, so one without any copy must not.
    let head = format!("HEAD /v2/app/blobs/{}", sha256(b"{}"));
    fs::remove_file(root.join("blobs").join(sha256(b"{}")))?;
    client.call(&head)?.is(404)?;
    client.push_manifest("app", "v2", &manifest(&[]))?.fails(400, "MANIFEST_BLOB_UNKNOWN")?;
    client.push_blob("app", b"{}")?.is(201)?;
    client.call(&head)?.is(200)?;
    cluster.finish()
}
