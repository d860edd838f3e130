//! Golden backups, one for each file format. Every later version must restore them.
//!
//! `backup-N.bin` is the backup and `backup-N.state.bin` the unencrypted snapshot in it. `SHOAL_WRITE=1` writes both for the
//! newest format if they are missing. Existing files never change.

use crate::recovery::backup::{
    BackupKey,
    file::FORMAT,
    testing::{Blobs, add_blobs, read_all, seal_with_images},
};
use manager_core::{
    state::State,
    testing::{TestHarness, node, service},
};
use proto::model::{ClusterId, Content, Timestamp};
use std::{
    fs,
    path::{Path, PathBuf},
};

const CREATED_AT: Timestamp = Timestamp(1_700_000_000_000);

fn key() -> BackupKey {
    BackupKey::of_secret("golden")
}

/// A secret that makes the backup longer than one 64 KiB chunk.
fn secret() -> String {
    "0123456789abcdef".repeat(4096)
}

fn sample() -> (State, Blobs) {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.generation.number = 3);
    let node = harness.add(node(1));
    harness.add_secret("password", &secret());
    harness.create(service("web"));
    harness.settle();
    let blobs = add_blobs(&mut harness, node, &[0, 3, 65_538]);
    (harness.state, blobs)
}

fn golden_path(format: u32, extension: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("src/recovery/backup/golden/backup-{format}.{extension}"))
}

#[test]
fn backups_of_every_format_are_restored_whole() {
    let (sample, sample_blobs) = sample();
    let backup = seal_with_images(&sample, &sample_blobs, &key(), CREATED_AT);
    if std::env::var_os("SHOAL_WRITE").is_some() && !golden_path(FORMAT, "bin").exists() {
        fs::write(golden_path(FORMAT, "bin"), backup).unwrap();
        fs::write(golden_path(FORMAT, "state.bin"), rmp_serde::to_vec_named(&sample.to_image()).unwrap())
            .unwrap();
    }
    for format in 1..=FORMAT {
        let read = |extension| {
            fs::read(golden_path(format, extension)).expect("each format has golden files; see SHOAL_WRITE")
        };
        let (header, state, blobs) = read_all(&read("bin"), &key()).unwrap();
        assert!(if format == 1 { blobs.is_empty() } else { blobs == sample_blobs }, "format {format}");
        let expected = State::from_image(rmp_serde::from_slice(&read("state.bin")).unwrap()).unwrap();
        assert_eq!(state, expected, "format {format}");
        assert_eq!((header.format, header.cluster, header.generation), (format, ClusterId::from_bits(1), 3));
        assert_eq!((header.created_at, header.key), (CREATED_AT, key().name()));
        assert_eq!(header.feature_level, state.cluster().unwrap().feature_level);
        assert_eq!((state.nodes().count(), state.services().count(), state.tasks().count()), (1, 1, 1));
        let versions = state.payloads().flat_map(|secret| secret.editions.values());
        let contents: Vec<_> = versions.map(|version| version.content.clone()).collect();
        assert_eq!(contents, [Content::checked(secret().into_bytes())]);
    }
}
