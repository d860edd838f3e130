//! The mark on a data directory that describes the archive which filled it. Unlike the listing, it travels with the data.

use super::listing::{Listing, Summary};
use crate::storage::volumes::delivery::marks;
use serde::{Deserialize, Serialize};
use std::{io, path::Path};

const NAME: &str = "trusted.shoal.seed";

/// The value of the mark, as JSON. This is a stored format.
#[derive(Serialize, Deserialize)]
pub(super) struct SeedMark {
    /// The digest of the archive.
    pub archive: String,
    pub contents: Summary,
}

impl SeedMark {
    pub(super) fn read(data: &Path) -> Option<Self> {
        serde_json::from_str(&marks::get(data, NAME)?).ok()
    }

    pub(super) fn write(data: &Path, archive: &str, listing: &Listing) -> io::Result<()> {
        let mark = Self { archive: archive.to_owned(), contents: listing.summary() };
        marks::set(data, NAME, &serde_json::to_string(&mark)?).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::symlink};

    #[test]
    fn the_mark_in_the_golden_file_matches_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("d")).unwrap();
        fs::write(dir.path().join("d/a"), "1").unwrap();
        symlink("d/a", dir.path().join("link")).unwrap();
        let (name, json) = include_str!("golden/seed-14.txt").trim_end().split_once(' ').unwrap();
        let mark: SeedMark = serde_json::from_str(json).unwrap();
        assert!(mark.contents.matches(dir.path()));
        assert_eq!((NAME, serde_json::to_string(&mark).unwrap().as_str()), (name, json));
    }
}
