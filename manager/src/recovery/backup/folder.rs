//! A manager's folder of backups.

use super::{Header, file::HEADER_BYTES_MAX};
use proto::model::{ClusterId, Timestamp};
use proto::whole_file;
use std::{
    fs::{self, DirBuilder, File},
    io::{self, Read},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

const ENDING: &str = "backup";

/// A folder of backups; it need not be there.
#[derive(Debug, Clone)]
pub struct Folder(PathBuf);

/// A backup in it.
#[derive(Debug, Clone)]
pub struct Stored {
    /// The file.
    pub path: PathBuf,
    /// Its size.
    pub bytes: u64,
    /// What it says of itself.
    pub header: Header,
}

impl Folder {
    /// The backups in this folder.
    pub fn new(path: PathBuf) -> Self {
        Self(path)
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The backups, the newest first. Other files are left out.
    pub fn list(&self) -> io::Result<Vec<Stored>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut all = Vec::new();
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_some_and(|ending| ending == ENDING) {
                let mut begin = Vec::new();
                let file = File::open(&path)?;
                let bytes = file.metadata()?.len();
                file.take(HEADER_BYTES_MAX).read_to_end(&mut begin)?;
                all.extend(Header::read(&begin).ok().map(|(header, _)| Stored { path, bytes, header }));
            }
        }
        all.sort_by_key(|stored| std::cmp::Reverse((stored.header.created_at, stored.header.generation)));
        Ok(all)
    }

    /// Writes a backup, whole or not at all; only root can read it.
    pub fn write(&self, created_at: Timestamp, file: &[u8]) -> io::Result<PathBuf> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        let path = self.0.join(format!("{}.{ENDING}", name(created_at)));
        whole_file::write(&path, file)?;
        Ok(path)
    }

    /// Removes all backups of a cluster but the newest ones.
    pub fn keep(&self, cluster: ClusterId, count: usize) -> io::Result<()> {
        let mut of_cluster = self.list()?;
        of_cluster.retain(|stored| stored.header.cluster == cluster);
        // Whoever founded it anew need not know that the clock had been ahead.
        of_cluster.sort_by_key(|stored| std::cmp::Reverse(stored.header.generation));
        of_cluster.into_iter().skip(count).try_for_each(|stored| fs::remove_file(stored.path))
    }
}

/// The time of a backup as a file's name: `2026-12-18T14-30-05.123Z`.
fn name(at: Timestamp) -> String {
    match jiff::Timestamp::from_millisecond(at.0) {
        Ok(at) => at.strftime("%Y-%m-%dT%H-%M-%S%.3fZ").to_string(),
        // No clock says so.
        Err(_) => at.0.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recovery::backup::{BackupKey, seal};
    use manager_core::testing::TestHarness;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn the_newest_backups_are_kept_and_nothing_else_is_touched() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().join("backups"));
        assert!(folder.list().unwrap().is_empty());
        let key = BackupKey::of_secret("a");
        let mut harness = TestHarness::new();
        for minute in 0..4 {
            let at = Timestamp(minute * 60_000);
            folder.write(at, &seal(&harness.state, &key, at).unwrap()).unwrap();
        }
        let cluster = harness.state.cluster().unwrap().id;
        // Of a cluster that this node was in before.
        harness.edit_cluster(|cluster| cluster.id = ClusterId::from_bits(99));
        let other = folder.write(Timestamp(5), &seal(&harness.state, &key, Timestamp(5)).unwrap()).unwrap();
        fs::write(folder.path().join("notes.backup"), "mine").unwrap();
        folder.keep(cluster, 2).unwrap();
        let left: Vec<i64> = folder.list().unwrap().iter().map(|stored| stored.header.created_at.0).collect();
        assert_eq!(left, [180_000, 120_000, 5]);
        assert_eq!(other.file_name().unwrap(), "1970-01-01T00-00-00.005Z.backup");
        assert_eq!(fs::metadata(other).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(folder.path().join("notes.backup").exists());
    }

    #[test]
    fn a_backup_from_after_a_founding_is_newer_than_those_before_whatever_their_clocks_said() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().join("backups"));
        let key = BackupKey::of_secret("a");
        let mut harness = TestHarness::new();
        for (generation, at) in [(0, Timestamp(60_000)), (1, Timestamp(5))] {
            harness.edit_cluster(|cluster| cluster.generation.number = generation);
            folder.write(at, &seal(&harness.state, &key, at).unwrap()).unwrap();
        }
        folder.keep(harness.state.cluster().unwrap().id, 1).unwrap();
        let left: Vec<u64> = folder.list().unwrap().iter().map(|stored| stored.header.generation).collect();
        assert_eq!(left, [1]);
    }
}
