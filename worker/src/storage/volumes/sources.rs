//! Resolves the [sources](proto::model::writers) of mounts, so that different names of the same data compare equal.

use super::{DATA, Volumes, record::Record};
use proto::model::{
    Task,
    writers::{exclusive_sources, is_shared, is_system_path, volume_source},
};
use replication_core::group::DIRECTORY;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};
use worker_core::volumes::anonymous_name;

impl Volumes {
    /// Returns the exclusive sources of a standalone container, including its anonymous volumes. Blocking.
    pub(crate) fn sources_of(&self, container: &Task) -> BTreeSet<String> {
        let mut sources = exclusive_sources(&container.spec);
        let requested = container.spec.task.container.mounts.len();
        let name = |index: usize| anonymous_name(container.id, index);
        sources.extend((0..requested).map(name).filter(|name| self.has(name)));
        // The volumes that the image declares have the indexes after those of the spec.
        sources.extend((requested..).map(name).take_while(|name| self.has(name)));
        sources
    }

    /// Returns the canonical form of a source, or `None` if it may have several writers. Blocks indefinitely on a hung mount.
    pub(crate) fn canonical_source(&self, source: &str) -> Option<PathBuf> {
        let mut path = PathBuf::from(source);
        if path.is_relative() {
            let (name, subpath) = source.split_once('/').unwrap_or((source, ""));
            // A volume with an unreadable record is still compared by its name.
            let record = Record::read(&self.named.join(name)).unwrap_or_default();
            let root = volume_source(name, record.device.as_ref()).filter(|_| !is_shared(&record.labels))?;
            path = Path::new(root).join(subpath);
        }
        if path.is_relative() {
            return Some(path);
        }
        let is_special = path.metadata().is_ok_and(|found| !found.is_dir() && !found.is_file());
        if is_special || is_system_path(&path) {
            return None;
        }
        let path = follow_links(&path);
        Some(self.as_volume(&path).unwrap_or(path))
    }

    /// Converts a canonical path within a volume's data directory to `NAME/SUBPATH`.
    fn as_volume(&self, path: &Path) -> Option<PathBuf> {
        let mut parts = path.strip_prefix(follow_links(&self.named)).ok()?.iter();
        // A replicated volume is in `DIRECTORY/GROUP/MOUNT_POINT`.
        let name = if parts.as_path().starts_with(DIRECTORY) { parts.nth(3)? } else { parts.next()? };
        Some(Path::new(name).join(parts.as_path().strip_prefix(DATA).ok()?))
    }
}

/// Resolves the symlinks in the part of a path that exists.
fn follow_links(path: &Path) -> PathBuf {
    let resolve = |base: &Path| Some(base.canonicalize().ok()?.join(path.strip_prefix(base).ok()?));
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::VolumeDevice;
    use std::{
        fs,
        os::unix::{fs::symlink, net::UnixListener},
    };

    #[test]
    fn names_of_the_same_data_have_one_canonical_source_and_a_socket_has_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        for name in ["data", "volumes/db/_data", "volumes/disk"] {
            fs::create_dir_all(path(name)).unwrap();
        }
        symlink("data", path("link")).unwrap();
        UnixListener::bind(path("socket")).unwrap();
        let device = VolumeDevice { kind: "none".into(), source: path("data"), options: "bind".into() };
        let record = Record { device: Some(device), ..Default::default() };
        record.write(&dir.path().join("volumes/disk")).unwrap();
        let volumes = Volumes::new(dir.path());
        for (one, other) in [
            (path("link/new"), path("data/new")),
            ("disk".to_owned(), path("data")),
            ("db/wal".to_owned(), path("volumes/db/_data/wal")),
        ] {
            assert_eq!(volumes.canonical_source(&one).unwrap(), volumes.canonical_source(&other).unwrap());
        }
        assert_eq!(volumes.canonical_source(&path("socket")), None);
    }
}
