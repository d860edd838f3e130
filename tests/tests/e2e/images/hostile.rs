//! Images that are made to reach the node, tried against a daemon: each is refused, or stays within itself.

use super::{load, load_refused, says};
use anyhow::{Result, ensure};
use flate2::{Compression, write::GzEncoder};
use nix::sys::stat::{major, minor};
use serde_json::json;
use std::{fs, io::Write, os::unix::fs::MetadataExt};
use tar::{Builder, EntryType, Header};
use tests::{cluster::TestCluster, images};

/// An entry without content, with its name and what it points to as they are given.
fn header(kind: EntryType, name: &str, target: &str) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(0o666);
    header.set_size(0);
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
    header
}

fn with(mut layer: Builder<Vec<u8>>, entries: impl IntoIterator<Item = Header>) -> Result<Vec<u8>> {
    for mut header in entries {
        header.set_cksum();
        layer.append(&header, std::io::empty())?;
    }
    Ok(layer.into_inner()?)
}

#[test]
fn a_layer_that_reaches_out_of_its_folder_is_refused() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let (path, victim) = (cluster.dir().join("hostile.tar"), cluster.dir().join("victim"));
    fs::write(&victim, "untouched")?;
    let file = |name| header(EntryType::Regular, name, "");
    let out = || header(EntryType::Symlink, "out", &cluster.dir().to_string_lossy());
    let link = |target| header(EntryType::Link, "mine", target);
    for (entries, entry, reason) in [
        (vec![file("../x")], "../x", "escapes its directory"),
        (vec![file("a/../../x")], "a/../../x", "escapes its directory"),
        (vec![file("/../../../tmp/x")], "/../../../tmp/x", "escapes its directory"),
        (vec![link("../../../../../victim")], "mine", "escapes its directory"),
        (vec![file(".wh...")], ".wh...", "escapes its directory"),
    ] {
        images::archive(&path, "hostile:1", &with(Builder::new(Vec::new()), entries)?, json!({}))?;
        says(&load_refused(&cluster, &path)?, &[entry, reason, "malformed or malicious"])?;
        ensure!(
            fs::read_to_string(&victim)? == "untouched" && fs::metadata(&victim)?.nlink() == 1,
            "{entry}"
        );
    }
    // A symlink is resolved with the layer as the root directory.
    images::archive(
        &path,
        "hostile:1",
        &with(Builder::new(Vec::new()), [out(), link("out/victim")])?,
        json!({}),
    )?;
    says(
        &load_refused(&cluster, &path)?,
        &["`mine`", "`out/victim` is not a file in this or a lower layer"],
    )?;
    images::archive(
        &path,
        "hostile:1",
        &with(Builder::new(Vec::new()), [out(), file("out/victim")])?,
        json!({}),
    )?;
    load(&cluster, &path)?;
    ensure!(fs::read_to_string(&victim)? == "untouched" && fs::metadata(&victim)?.nlink() == 1);
    cluster.finish()
}

#[test]
fn an_entry_that_comes_twice_and_a_disk_in_an_image_lead_nowhere() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let (path, victim) = (cluster.dir().join("hostile.tar"), cluster.dir().join("victim"));
    fs::write(&victim, "untouched")?;
    let (mut disk, number) = (header(EntryType::Block, "disk", ""), fs::metadata("/dev/loop0")?.rdev());
    disk.set_device_major(major(number).try_into()?)?;
    disk.set_device_minor(minor(number).try_into()?)?;
    let twice =
        [EntryType::Symlink, EntryType::Regular].map(|kind| header(kind, "twice", &victim.to_string_lossy()));
    let layer = with(images::busybox_layer()?, twice.into_iter().chain([disk]))?;
    images::archive(&path, "hostile:1", &layer, json!({}))?;
    load(&cluster, &path)?;

    ensure!(fs::read_to_string(&victim)? == "untouched", "the file was written through the link before it");
    let script = "[ -f /twice ] && [ -b /disk ] && (: </disk) 2>&1; true";
    says(&cluster.shoal(&["run", "--rm", "hostile:1", "sh", "-c", script])?, &["Operation not permitted"])?;
    cluster.finish()
}

#[test]
fn an_image_that_is_made_to_fill_the_disk_or_the_memory_is_refused() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let path = cluster.dir().join("hostile.tar");
    let refused = |layer: &[u8], config| {
        images::archive(&path, "hostile:1", layer, config)?;
        load_refused(&cluster, &path)
    };
    let packed = |bytes: &[u8]| {
        let mut packing = GzEncoder::new(Vec::new(), Compression::best());
        packing.write_all(bytes).and_then(|()| packing.finish())
    };
    let mut ones = header(EntryType::Regular, "ones", "");
    ones.set_size(2 << 30);
    ones.set_cksum();
    // Members of gzip follow each other as if they were one.
    let bomb = [packed(ones.as_bytes())?, packed(&vec![1; 1 << 20])?.repeat(2 << 10)].concat();
    says(&refused(&bomb, json!({}))?, &["ratio limit of 100", "`ones`", "malicious"])?;

    let mut giant = header(EntryType::GNUSparse, "giant", "");
    giant.as_gnu_mut().expect("the header has the GNU format").set_real_size(1 << 40);
    let sparse = with(Builder::new(Vec::new()), [giant])?;
    says(&refused(&sparse, json!({}))?, &["limit of 68719476736 bytes at entry `giant`"])?;
    let long = json!({ "Env": [format!("A={}", "a".repeat(5 << 20))] });
    says(&refused(&images::layer_of_file("hello", b"hello")?, long)?, &["at most 4194304 are accepted"])?;
    cluster.finish()
}
