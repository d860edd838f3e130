//! The ledger format that an upgrade allows until it is finalized.

use super::{DATA_PATH_FORMAT, LEDGER_FORMAT};
use std::{fs, io, path::Path};

/// The newest format that each release reads, by major and minor version, latest first.
const RELEASED_FORMATS: [((u32, u32), u32); 1] = [((0, 3), 4)];

/// Returns the newest format that the release in a hold file can read. An unreadable file counts as one of 0.2.
pub(super) fn allowed_format(hold: &Path) -> u32 {
    let version = match fs::read_to_string(hold) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return LEDGER_FORMAT,
        contents => contents.ok().as_deref().and_then(held_version).unwrap_or_default(),
    };
    RELEASED_FORMATS
        .iter()
        .find(|(since, _)| version >= *since)
        .map_or(DATA_PATH_FORMAT, |(_, format)| *format)
}

/// Parses the second line, such as `shoal 0.3.0`. The feature level on the first is the cluster's, which a worker may lack.
fn held_version(contents: &str) -> Option<(u32, u32)> {
    let mut parts = contents.lines().nth(1)?.strip_prefix("shoal ")?.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}
