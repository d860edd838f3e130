//! Distinguishes a volume that a user removed from one that vanished, for example with its disk.

use super::{DATA, REMOVING, Volumes, report::is_missing};
use proto::model::host_path::is_host_path;
use std::{
    fs::{self, File},
    io,
    path::Path,
};

const FILE: &str = ".removed";

/// Marks the volume in a directory as removed on purpose.
pub(super) fn set(volume: &Path) -> io::Result<()> {
    File::create(volume.join(FILE)).map(drop)
}

/// Whether the volume in a directory is marked.
pub(super) fn is_set(volume: &Path) -> bool {
    volume.join(FILE).exists()
}

/// Removes the mark, if there is one.
pub(super) fn clear(volume: &Path) -> io::Result<()> {
    match fs::remove_file(volume.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

impl Volumes {
    /// Returns whether a named volume neither exists nor was removed on purpose. Blocking.
    pub(crate) fn has_vanished(&self, name: &str) -> bool {
        if is_host_path(name) {
            return false;
        }
        // In the order in which a concurrent removal and creation replace one with the next.
        [DATA, REMOVING, FILE, DATA].iter().all(|entry| is_missing(&self.named.join(name).join(entry)))
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        NamedVolumes,
        storage::volumes::{Origin, tests::Fixture},
    };
    use std::fs;

    #[test]
    fn a_deleted_volume_has_vanished_and_a_removed_one_has_not() {
        let (fixture, origin) = (Fixture::new(), Origin { layers: &[], target: "/data" });
        fixture.plain("db", origin);
        assert!(!fixture.volumes.has_vanished("db"));
        NamedVolumes::new(fixture.dir.path()).remove("db", &|| None).unwrap();
        assert!(!fixture.volumes.has_vanished("db"));
        fs::remove_dir(fixture.plain("db", origin)).unwrap();
        assert!(fixture.volumes.has_vanished("db"));
        fs::remove_dir_all(&fixture.volumes.named).unwrap();
        assert!(fixture.volumes.has_vanished("db"));
    }
}
