//! Holds on the anonymous volumes of a service task, which keep them while a standalone container mounts them.
//!
//! A hold is an empty file, `task-volume-holds/OWNER.HOLDER`. The first container adds one for the task too, and the volumes
//! are removed with the last hold.

use super::{VolumeError, Volumes};
use proto::model::{Mount, MountKind, TaskId};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};
use worker_files::remove_tree;

/// Serializes changes of holds, so that exactly one holder finds itself to be the last.
static HOLDS: Mutex<()> = Mutex::new(());

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Hold {
    owner: TaskId,
    holder: TaskId,
}

impl Volumes {
    /// Keeps the anonymous volumes of service tasks among a container's `mounts` until that container is removed. Blocking.
    pub(crate) fn hold(&self, holder: TaskId, mounts: &[Mount]) -> Result<(), VolumeError> {
        for owner in mounts.iter().filter_map(|mount| self.owner_of(mount)) {
            self.add_hold(Hold { owner, holder }).map_err(|source| VolumeError::Hold { owner, source })?;
        }
        Ok(())
    }

    /// Releases a task's holds, and removes the anonymous volumes that only it used. Idempotent. Blocking.
    pub(crate) fn remove_of_task(&self, task: TaskId) -> Result<(), VolumeError> {
        let path = self.anonymous_dir(task);
        let removed =
            self.release(task).and_then(|is_held| if is_held { Ok(()) } else { remove_tree(&path) });
        removed.map_err(|source| VolumeError::Remove { path, source })
    }

    fn owner_of(&self, mount: &Mount) -> Option<TaskId> {
        let MountKind::Bind { source, .. } = &mount.kind else { return None };
        Path::new(source).strip_prefix(&self.of_tasks).ok()?.iter().next()?.to_str()?.parse().ok()
    }

    fn add_hold(&self, hold: Hold) -> io::Result<()> {
        let _lock = HOLDS.lock().unwrap_or_else(PoisonError::into_inner);
        // The task may have been removed since its mounts were read.
        fs::metadata(self.anonymous_dir(hold.owner))?;
        fs::create_dir_all(&self.holds)?;
        if self.list_holds()?.iter().all(|other| other.owner != hold.owner) {
            File::create(self.hold_path(Hold { holder: hold.owner, ..hold }))?;
        }
        File::create(self.hold_path(hold))?;
        File::open(&self.holds)?.sync_all()
    }

    /// Returns whether a container still holds the task's own volumes.
    fn release(&self, task: TaskId) -> io::Result<bool> {
        let _lock = HOLDS.lock().unwrap_or_else(PoisonError::into_inner);
        let (released, others): (Vec<_>, Vec<_>) =
            self.list_holds()?.into_iter().partition(|hold| hold.holder == task);
        let is_held = |owner| others.iter().any(|hold| hold.owner == owner);
        for hold in released {
            // The volumes first, so that a retry after a crash finds them by the hold.
            if !is_held(hold.owner) {
                remove_tree(&self.anonymous_dir(hold.owner))?;
            }
            fs::remove_file(self.hold_path(hold))?;
        }
        Ok(is_held(task))
    }

    fn list_holds(&self) -> io::Result<Vec<Hold>> {
        let entries = match fs::read_dir(&self.holds) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let parse = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let (owner, holder) = name.to_str()?.split_once('.')?;
            Some(Hold { owner: owner.parse().ok()?, holder: holder.parse().ok()? })
        };
        entries.filter_map(|entry| entry.map(parse).transpose()).collect()
    }

    fn hold_path(&self, Hold { owner, holder }: Hold) -> PathBuf {
        self.holds.join(format!("{owner}.{holder}"))
    }
}
