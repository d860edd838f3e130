//! Golden image indexes, one for each format version. Every later version must read them.
//!
//! `SHOAL_WRITE=1` writes the file of the current version if it is missing. Existing files never change.

use std::fs;
use std::path::{Path, PathBuf};

use crate::disk::scratch::{Scratch, StoreLock};
use crate::rules::index::{Index, Layer, Record, VERSION};
use crate::store::catalog::Catalog;
use crate::{DiffId, Digest, ImageId, Reference};

fn golden_path(version: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/store/golden/index-{version}.json"))
}

/// Two images that share a layer: one with tags and a digest reference, one without a name.
fn sample() -> Index {
    let digest = |content: &str| Digest::of(content.as_bytes());
    let layer = |name: &str, archive_size: u64| Layer {
        blob: digest(&format!("{name} blob")),
        diff_id: DiffId(digest(&format!("{name} diff"))),
        archive_size,
        unpacked_size: 3 * archive_size,
    };
    let manifest = digest("web manifest");
    let names = ["web:1", "registry.example:5000/team/web:latest", &format!("web@{manifest}")];
    let names = names.map(|name| name.parse::<Reference>().unwrap());
    let web = Record { id: ImageId(digest("web")), layers: vec![layer("base", 1_000), layer("web", 20)] };
    let unnamed = Record { id: ImageId(digest("base")), layers: vec![layer("base", 1_000)] };
    let mut index = Index::default();
    index.add(manifest, web, &names);
    index.add(digest("base manifest"), unnamed, &[]);
    index
}

#[test]
fn indexes_of_every_version_are_read_whole() {
    if std::env::var_os("SHOAL_WRITE").is_some() && !golden_path(VERSION).exists() {
        let root = tempfile::tempdir().unwrap();
        Scratch::prepare(root.path()).unwrap();
        let lock = StoreLock::take(root.path()).unwrap();
        let scratch = Scratch::create(root.path(), &lock).unwrap();
        Catalog::new(root.path()).replace(&lock, &scratch, &sample()).unwrap();
        fs::write(golden_path(VERSION), fs::read(root.path().join("index.json")).unwrap()).unwrap();
    }
    for version in 1..=VERSION {
        let root = tempfile::tempdir().unwrap();
        fs::copy(golden_path(version), root.path().join("index.json"))
            .expect("each version has a golden file; see SHOAL_WRITE");
        let mut expected = sample();
        expected.version = version;
        assert_eq!(*Catalog::new(root.path()).read().unwrap(), expected);
    }
}
