//! Golden backups, one for each file format. Every later version must restore them.
//!
//! `backup-N.bin` is the backup and `backup-N.state.bin` the unencrypted snapshot in it. `SHOAL_WRITE=1` writes both for the
//! current format if they are missing. Existing files never change.

use crate::recovery::backup::{BackupKey, Header, open, seal};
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

fn sample() -> State {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.generation.number = 3);
    harness.add(node(1));
    harness.add_secret("password", &secret());
    harness.create(service("web"));
    harness.settle();
    harness.state
}

fn golden_path(format: u32, extension: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("src/recovery/backup/golden/backup-{format}.{extension}"))
}

#[test]
fn backups_of_every_format_are_restored_whole() {
    let sample = sample();
    let backup = seal(&sample, &key(), CREATED_AT).unwrap();
    let current = Header::read(&backup).unwrap().0.format;
    if std::env::var_os("SHOAL_WRITE").is_some() && !golden_path(current, "bin").exists() {
        fs::write(golden_path(current, "bin"), backup).unwrap();
        fs::write(golden_path(current, "state.bin"), rmp_serde::to_vec_named(&sample.to_image()).unwrap())
            .unwrap();
    }
    for format in 1..=current {
        let read = |extension| {
            fs::read(golden_path(format, extension)).expect("each format has golden files; see SHOAL_WRITE")
        };
        let (header, state) = open(&read("bin"), &key()).unwrap();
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
