//! The spool, in which finished log files wait for the daemon to compress them into the node's archive.
//!
//! Shims outlive an upgrade, so these paths are a stored format:
//!
//! ```text
//! <state>/log-archive/<task>/                    exists if the task's log is archived
//! <state>/log-archive/<task>/shim-spools         exists if the task's shim spools its rotated files
//! <state>/log-archive/spool/<task>-<number>.json
//! ```

use crate::container_dir::ContainerDir;
use nix::sys::statvfs::statvfs;
use proto::model::TaskId;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The limits of one running task's files in the spool, for when the daemon is down or too slow.
const BYTES_MAX: u64 = 512 << 20;
const FILES_MAX: u64 = 1000;

/// Shims leave a tenth of the disk free, or this much if that is less.
const FREE_BYTES: u64 = 4 << 30;

/// The directory of a node's log archive.
#[derive(Debug, Clone)]
pub struct ArchiveDir(PathBuf);

impl ArchiveDir {
    /// Returns the archive in the daemon's data directory.
    pub fn new(data_dir: &Path) -> Self {
        Self(data_dir.join("log-archive"))
    }

    /// Returns the directory itself.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the directory of a task's compressed files.
    pub fn task(&self, task: TaskId) -> PathBuf {
        self.0.join(task.to_string())
    }

    /// Returns the path of the empty file that a shim creates if it spools its rotated files.
    pub fn shim_marker(&self, task: TaskId) -> PathBuf {
        self.task(task).join("shim-spools")
    }

    /// Returns the spool's directory.
    pub fn spool(&self) -> PathBuf {
        self.0.join("spool")
    }

    /// Returns the path of a log file in the spool.
    pub fn spooled(&self, task: TaskId, number: u64) -> PathBuf {
        self.spool().join(format!("{task}-{number}.json"))
    }

    /// Lists the task and number of each file in the spool, in order.
    pub fn list_spool(&self) -> io::Result<Vec<(TaskId, u64)>> {
        let parse = |name: &str| -> Option<(TaskId, u64)> {
            let (task, number) = name.strip_suffix(".json")?.split_once('-')?;
            Some((task.parse().ok()?, number.parse().ok()?))
        };
        let entries = match fs::read_dir(self.spool()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut files = Vec::new();
        for entry in entries {
            files.extend(entry?.file_name().to_str().and_then(parse));
        }
        files.sort_unstable();
        Ok(files)
    }
}

/// A shim's access to the spool.
pub(crate) struct Spool {
    archive: ArchiveDir,
    task: TaskId,
}

impl Spool {
    /// Returns `None` if the container's log is not archived, or if user remapping hides the archive from the shim.
    pub fn open(container: &ContainerDir) -> Option<Self> {
        let task = container.path().file_name()?.to_str()?.parse().ok()?;
        let archive = ArchiveDir::new(container.path().parent()?.parent()?);
        fs::File::create(archive.shim_marker(task)).ok()?;
        Some(Self { archive, task })
    }

    /// Moves a rotated file of up to `file_bytes` into the spool. Returns `false` if the caller must remove it instead.
    pub fn accept(&self, path: &Path, number: u64, file_bytes: u64) -> bool {
        let kept = (BYTES_MAX / file_bytes.max(1)).clamp(1, FILES_MAX);
        if let Some(oldest) = number.checked_sub(kept) {
            // It exists only if the daemon has fallen behind.
            let _ = fs::remove_file(self.archive.spooled(self.task, oldest));
        }
        let has_room = statvfs(path).is_ok_and(|disk| {
            let bytes = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
            bytes(disk.blocks_available()) >= (bytes(disk.blocks()) / 10).min(FREE_BYTES)
                && disk.files_available() >= disk.files() / 10
        });
        has_room && fs::rename(path, self.archive.spooled(self.task, number)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_files_of_an_archived_task_wait_for_the_daemon() {
        let (data, task) = (tempfile::tempdir().unwrap(), TaskId::from_bits(1));
        let container = ContainerDir::new(&data.path().join("containers"), task);
        let (archive, file) = (ArchiveDir::new(data.path()), data.path().join("rotated"));
        fs::create_dir_all(archive.spool()).unwrap();
        assert!(Spool::open(&container).is_none());
        fs::create_dir(archive.task(task)).unwrap();
        let spool = Spool::open(&container).unwrap();
        let rotate = |number: u64| {
            fs::write(&file, "").unwrap();
            spool.accept(&file, number, BYTES_MAX / 2)
        };
        assert!((2..=6).all(rotate));
        assert_eq!(archive.list_spool().unwrap(), [(task, 5), (task, 6)]);
    }
}
