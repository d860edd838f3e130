//! Checks that the golden files of released formats are unchanged. A format's own test would accept a regenerated file.

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};
use std::{fs, path::Path};

/// The output of `sha256sum` in the repository's root.
const CHECKSUMS: &str = include_str!("released.sha256");

#[test]
fn the_golden_files_of_released_formats_are_unchanged() -> Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for line in CHECKSUMS.lines() {
        let (checksum, file) = line.split_once("  ").with_context(|| format!("invalid line {line:?}"))?;
        let bytes = fs::read(root.join(file))
            .with_context(|| format!("cannot read {file}: if it has moved, update released.sha256"))?;
        ensure!(
            hex::encode(Sha256::digest(bytes)) == checksum,
            "{file} is released: restore it, and add a new version (docs/contributing/stored-formats.md)"
        );
    }
    Ok(())
}
