//! Stores the last use of a volume's host directory in `directory.json`, and checks the directory against it. All functions block.

use super::{DATA, Volumes, link};
use crate::storage::host_paths;
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use proto::{
    model::{MountKind, SlotKey, Task, Template, host_path::contains},
    wire::DataContents,
};
use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};
use tracing::warn;
use worker_core::{
    host_directory::{DirectoryMark, Identity, Presence},
    own_task::is_own,
};

const FILE: &str = "directory.json";
const TEMPORARY: &str = ".directory.json";

/// Why a task must not start on a host directory.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DirectoryError {
    #[error(
        "`{0}` has vanished from this node, or an empty directory is in its place: mount its disk, or run `shoal volume restore {1}`"
    )]
    Vanished(PathBuf, String),
    #[error(
        "`{0}` is outdated, because its data was moved or restored elsewhere: adopt the current copy, or delete `{1}` to use these files"
    )]
    Retired(PathBuf, PathBuf),
    #[error("a restore into `{0}` was interrupted, and is not rolled back yet: see the node's log")]
    Interrupted(PathBuf),
}

/// A host directory without a mark, which a later task could not distinguish from a bare mount point.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot record the use of `{path}`: check that the node's data directory is writable and has free space"
)]
pub(crate) struct MarkError {
    path: String,
    source: io::Error,
}

impl Volumes {
    /// Checks that the host directory of a volume, if it has one, is the one that tasks wrote to.
    pub(crate) fn check_directory(&self, name: &str) -> Result<(), DirectoryError> {
        let Some(path) = self.host_directory(name) else { return Ok(()) };
        let dir = self.directory_of(name);
        let mark = DirectoryMark { path: path.display().to_string(), ..read(&dir).unwrap_or_default() };
        if mark.is_retired {
            return Err(DirectoryError::Retired(path, dir.join(FILE)));
        }
        if self.has_interrupted_overwrite(&path) {
            return Err(DirectoryError::Interrupted(path));
        }
        let presence = match host_paths::probe(&path) {
            DataContents::Missing => Presence::Missing,
            DataContents::Empty => identity(&path).map_or(Presence::Missing, Presence::Empty),
            DataContents::Data | DataContents::External | DataContents::Unspecified => Presence::Filled,
        };
        if mark.has_vanished(presence, &boot_id()) {
            return Err(DirectoryError::Vanished(path, name.to_owned()));
        }
        Ok(())
    }

    /// Returns the host paths that were moved to this node, each with its data. The commit has marked them.
    pub(crate) fn moved_paths(&self) -> Vec<(String, PathBuf)> {
        let directories = fs::read_dir(&self.named).into_iter().flatten().flatten().map(|entry| entry.path());
        let moved = |dir: PathBuf| {
            let (path, data) = (read(&dir)?.path, dir.join(DATA));
            (self.directory_of(&path) == dir && link::is_present(&data)).then_some((path, data))
        };
        directories.filter_map(moved).collect()
    }

    /// Marks a host path, and the marked ones below it, as outdated.
    pub(super) fn retire_path(&self, path: &str) -> io::Result<()> {
        let retire = |path: String| {
            write(&self.directory_of(&path), &DirectoryMark { path, is_retired: true, ..Default::default() })
        };
        retire(path.to_owned())?;
        let marks = fs::read_dir(&self.named)?.flatten().filter_map(|entry| read(&entry.path()));
        marks.map(|mark| mark.path).filter(|other| contains(path, other)).try_for_each(retire)
    }

    /// Accepts whatever is at a volume's host directory, after a restore into it.
    pub(super) fn reset_marks(&self, path: &Path) -> io::Result<()> {
        for dir in fs::read_dir(&self.named)?.flatten().map(|entry| entry.path()) {
            if let Some(mark) = read(&dir).filter(|mark| Path::new(&mark.path).starts_with(path)) {
                write(
                    &dir,
                    &DirectoryMark {
                        identity: identity(Path::new(&mark.path)).ok(),
                        is_retired: false,
                        ..mark
                    },
                )?;
            }
        }
        Ok(())
    }

    /// Marks the directories that a replica writes to. With `only_new`, existing marks stay.
    pub(crate) fn mark_directories(&self, task: &Task, only_new: bool) -> Result<(), MarkError> {
        let is_replica = matches!(task.slot, SlotKey::Replica(_)) && !is_own(task);
        for mount in task.spec.task.container.mounts.iter().filter(|mount| is_replica && !mount.read_only) {
            let name = match &mount.kind {
                MountKind::Bind { source, options } if !options.anywhere => source,
                MountKind::Volume { name: Some(name), .. } => name,
                _ => continue,
            };
            let dir = self.directory_of(name);
            let is_of_one_task = Template::is_in(name) || name.contains(&task.id.to_string());
            if is_of_one_task || only_new && dir.join(FILE).exists() {
                continue;
            }
            let Some(path) = self.host_directory(name).filter(|path| path.is_dir() || path.is_file()) else {
                continue;
            };
            let is_in_memory = statfs(&path).is_ok_and(|found| found.filesystem_type() == TMPFS_MAGIC);
            let (path, identity) = (path.display().to_string(), identity(&path).ok());
            let mark = DirectoryMark { path, identity, boot_id: boot_id(), is_retired: false, is_in_memory };
            record_use(&dir, mark)?;
        }
        Ok(())
    }
}

/// Writes a mark. An earlier one for the same directory suffices, so that a full disk does not stop a task after a reboot.
fn record_use(dir: &Path, mark: DirectoryMark) -> Result<(), MarkError> {
    match write(dir, &mark) {
        Err(error) if read(dir).is_some_and(|earlier| earlier.identity == mark.identity) => {
            warn!(path = %mark.path, %error, "cannot update the mark of a host directory");
            Ok(())
        }
        written => written.map_err(|source| MarkError { path: mark.path, source }),
    }
}

pub(super) fn identity(path: &Path) -> io::Result<Identity> {
    fs::metadata(path).map(|found| Identity {
        inode: found.ino(),
        created: found.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()),
    })
}

fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

fn read(dir: &Path) -> Option<DirectoryMark> {
    serde_json::from_slice(&fs::read(dir.join(FILE)).ok()?).ok()
}

fn write(dir: &Path, mark: &DirectoryMark) -> io::Result<()> {
    if read(dir).as_ref() == Some(mark) {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o711).create(dir)?;
    // Not the volume's lock, which callers may hold.
    let lock = File::open(dir)?;
    lock.lock()?;
    let mut file = File::create(dir.join(TEMPORARY))?;
    file.write_all(&serde_json::to_vec(mark)?)?;
    file.sync_all()?;
    fs::rename(dir.join(TEMPORARY), dir.join(FILE)).and_then(|()| lock.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// The stored form of [`sample`]. It never changes.
    const GOLDEN: &str = include_str!("golden/directory-1.json");

    fn sample() -> DirectoryMark {
        DirectoryMark {
            path: "/srv/db".into(),
            identity: Some(Identity { inode: 2, created: Some(Duration::new(1_700_000_000, 5)) }),
            boot_id: "first".into(),
            is_retired: true,
            is_in_memory: true,
        }
    }

    #[test]
    fn a_mark_is_stored_as_in_the_golden_file() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), &sample()).unwrap();
        assert_eq!(fs::read_to_string(dir.path().join("directory.json")).unwrap(), GOLDEN.trim_end());
        assert_eq!(read(dir.path()), Some(sample()));
    }

    #[test]
    fn a_failed_write_is_an_error_unless_the_directory_has_a_mark() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(TEMPORARY)).unwrap();
        let rebooted = || DirectoryMark { boot_id: "second".into(), ..sample() };
        assert!(record_use(dir.path(), rebooted()).is_err());
        fs::write(dir.path().join(FILE), GOLDEN).unwrap();
        assert!(record_use(dir.path(), rebooted()).is_ok());
    }
}
