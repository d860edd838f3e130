//! Images for the tests, made of programs of this machine; no registry is asked.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::Command,
};

/// Where Debian's busybox-static installs it.
const BUSYBOX: &str = "/bin/busybox";

/// A small image as a docker-archive: busybox, under the names that the tests use, and what `extra`
/// adds to its config.
pub fn busybox(path: &Path, reference: &str, extra: serde_json::Value) -> Result<()> {
    archive(path, reference, &busybox_layer()?.into_inner()?, extra)
}

/// What a stand-in runs, whatever it is told to: it answers at the usual ports with its own files, until it is stopped.
const STAND_IN: &[u8] = b"#!/bin/sh
trap 'exit 0' TERM INT QUIT
for port in 80 3000 8000 8080; do httpd -p $port -h / 2>/dev/null; done
sleep 1000000 &
wait
";
/// Programs that images are started with in place of their own.
const STARTS: [&str; 3] = ["bin/stand-in", "bin/nodemon", "cron.sh"];
const CHECK: &[u8] = b"#!/bin/sh
wget -q -O /dev/null http://127.0.0.1:8080/ && echo OK
";
/// Programs by which images say that they are ready.
const CHECKS: [&str; 5] = ["curl", "pg_isready", "redis-cli", "rabbitmq-diagnostics", "healthcheck.sh"];

/// One image that stands in for all of these: it takes any command, and the checks that such images have succeed.
pub fn stand_in(path: &Path, references: &[&str]) -> Result<()> {
    let mut layer = busybox_layer()?;
    for name in STARTS {
        append(&mut layer, name, 0o755, STAND_IN)?;
    }
    append(&mut layer, "index.html", 0o644, b"standing in\n")?;
    for name in CHECKS {
        append(&mut layer, &format!("bin/{name}"), 0o755, CHECK)?;
    }
    let layer = layer.into_inner()?;
    let config = config(&layer, json!({ "Entrypoint": ["/bin/stand-in"], "Cmd": ["serve"] }));
    named_archive(path, references, &layer, &config)
}

/// A layer with busybox, to which more can be added.
pub fn busybox_layer() -> Result<tar::Builder<Vec<u8>>> {
    let mut layer = tar::Builder::new(Vec::new());
    for folder in ["bin", "tmp", "etc", "data"] {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(tar::EntryType::Directory);
        header.set_mode(if folder == "tmp" { 0o1777 } else { 0o755 });
        header.set_size(0);
        layer.append_data(&mut header, format!("{folder}/"), std::io::empty())?;
    }
    let program =
        fs::read(BUSYBOX).with_context(|| format!("{BUSYBOX} is missing: install busybox-static"))?;
    append(&mut layer, "bin/busybox", 0o755, &program)?;
    for name in [
        "sh", "sleep", "echo", "cat", "httpd", "hostname", "id", "ls", "wget", "nc", "true", "false", "env",
        "touch", "ip", "grep", "ps",
    ] {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_size(0);
        layer.append_link(&mut header, format!("bin/{name}"), "busybox")?;
    }
    append(&mut layer, "etc/passwd", 0o644, b"root:x:0:0::/:/bin/sh\nweb:x:101:102::/:/bin/sh\n")?;
    append(&mut layer, "etc/group", 0o644, b"root:x:0:\nweb:x:102:\n")?;
    Ok(layer)
}

/// A docker-archive of one layer.
pub fn archive(path: &Path, reference: &str, layer: &[u8], extra: serde_json::Value) -> Result<()> {
    docker_archive(path, reference, layer, &config(layer, extra))
}

/// The config of an image of one layer for this machine; tests that want a wrong one change it.
pub fn config(layer: &[u8], extra: serde_json::Value) -> serde_json::Value {
    json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
        "os": "linux",
        "config": extra,
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", digest(layer))] },
    })
}

/// A docker-archive of one layer and any config, whether they fit together or not.
pub fn docker_archive(path: &Path, reference: &str, layer: &[u8], config: &serde_json::Value) -> Result<()> {
    named_archive(path, &[reference], layer, config)
}

fn named_archive(path: &Path, references: &[&str], layer: &[u8], config: &serde_json::Value) -> Result<()> {
    let config = config.to_string();
    let config_name = format!("{}.json", digest(config.as_bytes()));
    let manifest =
        json!([{ "Config": config_name, "RepoTags": references, "Layers": ["layer.tar"] }]).to_string();
    let mut tar = tar::Builder::new(File::create(path)?);
    append(&mut tar, "layer.tar", 0o644, layer)?;
    append(&mut tar, &config_name, 0o644, config.as_bytes())?;
    append(&mut tar, "manifest.json", 0o644, manifest.as_bytes())?;
    tar.into_inner()?.sync_all()?;
    Ok(())
}

/// A layer of one file, whose name of at most 100 bytes is written as it is, so that it may be hostile.
pub fn layer_of_file(name: &str, bytes: &[u8]) -> Result<Vec<u8>> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o644);
    header.set_size(bytes.len() as u64);
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.set_cksum();
    let mut layer = tar::Builder::new(Vec::new());
    layer.append(&header, bytes)?;
    Ok(layer.into_inner()?)
}

/// Copies an image by skopeo, from and to any of the places and formats that it knows.
pub fn skopeo_copy(from: &str, to: &str) -> Result<()> {
    let options = ["--insecure-policy", "copy", "--quiet", "--dest-tls-verify=false"];
    let output = Command::new("skopeo").args(options).args([from, to]).output();
    let output = output.context("skopeo can't be run: install the package skopeo")?;
    ensure!(output.status.success(), "skopeo copy {from} {to}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Returns the archive of `example:VERSION`, `example:broken` or `example:base`, which `make-image` creates once.
pub fn example(version: &str) -> Result<PathBuf> {
    made_once("example/make-image", &format!("example-{version}"), |make| {
        if matches!(version, "broken" | "base") {
            make.arg(format!("--{version}"));
        }
        make.env("VERSION", version)
    })
}

/// Returns the archive of `example-NAME:1`, which `make-database` creates once.
pub fn database(name: &str) -> Result<PathBuf> {
    made_once("example/make-database", &format!("database-{name}"), |make| make.arg(name))
}

/// Returns the archive of `example-postgres:1` with its volume where the official image has it.
pub fn postgres_like_official() -> Result<PathBuf> {
    made_once("example/make-database", "official-postgres", |make| {
        make.arg("postgres").env("DATA", "/var/lib/postgresql/data")
    })
}

/// Returns the archive of `example-python:1`, which `make-python` creates once.
pub fn python() -> Result<PathBuf> {
    made_once("example/make-python", "python", |make| make)
}

/// Returns the archive of `example-vpn:1`, which `make-vpn` creates once.
pub fn vpn() -> Result<PathBuf> {
    made_once("example/make-vpn", "vpn", |make| make)
}

/// Returns the archive of `example-wordpress-NAME:1`, which `deploy/wordpress/make-image` creates once.
pub fn wordpress(name: &str) -> Result<PathBuf> {
    made_once("wordpress/make-image", &format!("wordpress-{name}"), |make| make.arg(name))
}

/// Returns the archive that a script in `deploy` writes. It is cached for all tests until that script changes.
fn made_once(
    script: &str,
    name: &str,
    configure: impl FnOnce(&mut Command) -> &mut Command,
) -> Result<PathBuf> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the crate has no workspace")?;
    let script = workspace.join("deploy").join(script);
    let folder = workspace.join("target/test-images");
    fs::create_dir_all(&folder)?;
    let path = folder.join(format!("{name}-{:.12}.tar", digest(&fs::read(&script)?)));
    // Several tests want it at the same time; the first one makes it.
    let lock = File::create(folder.join(format!("{name}.lock")))?;
    lock.lock()?;
    if !path.exists() {
        let beside = path.with_extension("new");
        let output = configure(&mut Command::new(script)).arg(&beside).output()?;
        ensure!(output.status.success(), "{name} can't be made: {}", String::from_utf8_lossy(&output.stderr));
        fs::rename(&beside, &path)?;
    }
    Ok(path)
}

/// Adds a file of root's.
pub fn append(tar: &mut tar::Builder<impl Write>, name: &str, mode: u32, bytes: &[u8]) -> Result<()> {
    let mut header = tar::Header::new_ustar();
    header.set_mode(mode);
    header.set_size(bytes.len() as u64);
    tar.append_data(&mut header, name, bytes)?;
    Ok(())
}

/// The digest of a blob, without the name of the algorithm.
pub fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}
