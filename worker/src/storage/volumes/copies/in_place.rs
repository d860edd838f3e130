//! Restores into a host directory, which cannot be renamed: it belongs to the user, and may be a mount point.
//!
//! The steps are those of a [commit](super::commit), with copies instead of renames:
//!
//! 1. Copy the directory into the volume that keeps it, and write the commit mark.
//! 2. Overwrite the directory with the staged data.
//! 3. Rename the staged data. This is the commit point; before it, a rollback copies the kept volume back.

use super::{
    MIRROR_STATE, Result, VolumeCopies, VolumeStepError,
    commit::{CheckUnused, CommitMark},
    create_dir, disk_error,
    error::mirror_error,
    rename_durably, single_file, size,
    staging::COMPLETE,
    tracked_files,
};
use crate::storage::volumes::{DATA, directory_mark::identity, local, locked, report::is_missing, sync};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};
use worker_core::{delivery::journals, host_directory::Identity};
use worker_files::{
    mirror::{self, Mirror, Pass},
    remove_tree,
};

/// A commit cannot be canceled.
const PASS: Pass<'static> =
    Pass { is_live: false, deadline: None, is_cancelled: &|| false, progress: &|_| {} };

/// The directory or file that a commit overwrites. This is a stored format.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Overwritten {
    pub path: PathBuf,
    identity: Identity,
}

impl VolumeCopies {
    /// Overwrites a volume's host directory with a complete staging directory, and returns whether the volume `keep_as` has the
    /// previous contents. Returns `None` for a volume without a host directory. Idempotent.
    pub(crate) fn commit_in_place(
        &self,
        operation: &str,
        name: &str,
        keep_as: &str,
        keeps_empty: bool,
        check_unused: CheckUnused,
    ) -> Result<Option<bool>> {
        let is_committed = self.is_committed(operation, name)?;
        let Some(path) = self.volumes.host_directory(name) else { return Ok(None) };
        let (dir, staging) = (self.dir(name)?, self.staging_dir(operation, name)?);
        let (kept, failed) = (self.dir(keep_as)?.join(DATA), disk_error(&dir));
        create_dir(&dir, 0o711)?;
        let _lock = locked(&dir).map_err(failed)?;
        if !is_committed {
            let staged = staging.join(DATA);
            if !staging.join(COMPLETE).exists() || !staged.is_dir() {
                return Err(VolumeStepError::Incomplete(name.to_owned()));
            }
            check_unused()?;
            create_like(&staged, &path).map_err(disk_error(&path))?;
            let path = self.locate(name)?;
            let target = Overwritten { identity: identity(&path).map_err(disk_error(&path))?, path };
            // Without Git, a rollback would fail too.
            target.code(&staged)?;
            let _kept_lock = self.prepare_kept(&dir, keep_as)?;
            self.keep_contents(name, &target.path, &staging.join("previous"), &kept)?;
            let (kept_as, overwritten) = (Some(keep_as.to_owned()), Some(target.clone()));
            CommitMark { operation: operation.to_owned(), kept_as, overwritten }
                .write(&dir)
                .map_err(failed)?;
            if let Err(error) = target.fill(&staged, operation) {
                self.volumes.roll_back(name).map_err(failed)?;
                return Err(error);
            }
            rename_durably(&staged, &staging.join("committed")).map_err(failed)?;
            if !keeps_empty && local::is_empty(&kept).map_err(failed)? {
                fs::remove_dir(&kept).map_err(failed)?;
            } else {
                self.volumes.emit("create", keep_as, None, Vec::new());
            }
        }
        self.volumes.reset_marks(&path).and_then(|()| remove_tree(&staging)).map_err(failed)?;
        Ok(Some(kept.is_dir()))
    }

    /// Atomically creates `kept` as a copy of a directory or file.
    fn keep_contents(&self, name: &str, path: &Path, scratch: &Path, kept: &Path) -> Result<()> {
        let (copy, failed) = (scratch.join(DATA), disk_error(scratch));
        remove_tree(scratch).map_err(failed)?;
        self.check_space(name, size(path)?)?;
        if path.is_file() {
            single_file::wrap(path, &copy).map_err(failed)?;
        } else {
            Mirror::default()
                .pass(path, &copy, &scratch.join(MIRROR_STATE), &PASS)
                .map_err(|error| mirror_error(name, error))?;
        }
        sync(&copy)
            .and_then(|()| rename_durably(&copy, kept))
            .and_then(|()| remove_tree(scratch))
            .map_err(failed)
    }
}

impl Overwritten {
    /// Durably gives it the contents of `source`, except for its code.
    pub fn fill(&self, source: &Path, operation: &str) -> Result<()> {
        let (path, failed) = (&self.path, disk_error(&self.path));
        if identity(path).map_err(failed)? != self.identity {
            return Err(failed(io::Error::other("another directory has taken its place: mount its disk")));
        }
        if path.is_file() {
            return single_file::unwrap(source, path).map_err(failed);
        }
        // Hard links need the mirror's state on the same mount.
        let state_name = format!(".shoal-restore-{operation}");
        let (state, mut preserved) = (path.join(&state_name), self.code(source)?);
        preserved.insert(state_name.into());
        remove_tree(&state).map_err(failed)?;
        let filled = mirror::overwrite(source, path, &state, &preserved, &PASS);
        remove_tree(&state).map_err(failed)?;
        filled.map_err(|error| mirror_error(&path.to_string_lossy(), error))
    }

    /// Returns `.git` and the tracked files that exist. A database with a journal is data, even if it is tracked.
    fn code(&self, source: &Path) -> Result<BTreeSet<PathBuf>> {
        let scratch = source.with_file_name(".git-scratch");
        let listed = tracked_files::list(&self.path, &scratch);
        remove_tree(&scratch).map_err(disk_error(&scratch))?;
        let mut code = listed.map_err(|error| VolumeStepError::TrackedFiles(self.path.clone(), error))?;
        code.insert(".git".into());
        code.retain(|file| {
            let has_journal =
                |root: &Path| journals(&root.join(file)).iter().any(|journal| !is_missing(journal));
            !is_missing(&self.path.join(file)) && !has_journal(&self.path) && !has_journal(source)
        });
        Ok(code)
    }
}

/// Creates a missing host path as the directory or file that the staged data stands for.
fn create_like(staged: &Path, path: &Path) -> io::Result<()> {
    match path.parent().filter(|_| single_file::is_wrapped(staged)) {
        _ if path.exists() => Ok(()),
        Some(parent) => fs::create_dir_all(parent).and_then(|()| File::create_new(path).map(drop)),
        None => fs::create_dir_all(path),
    }
}
