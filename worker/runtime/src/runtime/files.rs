//! Access to a container's files that does not go through its processes. Every function blocks.
//!
//! `work` gets the path of the root, which is valid only on its thread and until it returns, and the container's ID mapping.

use super::Runtime;
use crate::{
    container_dir::ContainerDir,
    left_files::{self, LeftFilesError},
    root_layout::RootLayout,
};
use proto::model::TaskId;
use std::{
    fs::File,
    os::fd::OwnedFd,
    path::{Path, PathBuf},
};
use worker_core::user_map::UserMap;

/// The directories that a container's root consists of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerLayers {
    /// The image's layers, lowest first.
    pub lower_dirs: Vec<PathBuf>,
    /// The writable layer, in the format of overlayfs.
    pub upper: PathBuf,
    /// The mapping from the owners in these directories to the container's IDs, if it has a user namespace.
    pub users: Option<UserMap>,
}

impl Runtime {
    /// Returns the layers of a container in any state, or `None` if there is no such container.
    pub fn layers(&self, task: TaskId) -> Result<Option<ContainerLayers>, LeftFilesError> {
        let dir = self.dir(task);
        Ok(layout(&dir)?.map(|layout| ContainerLayers {
            users: layout.users.as_ref().map(UserMap::with_unshifted),
            lower_dirs: layout.lower_dirs,
            upper: dir.upper(),
        }))
    }

    /// Empties the writable layer of a container that has stopped, and returns the bytes freed.
    pub fn clear_layer(&self, task: TaskId) -> Result<u64, LeftFilesError> {
        let dir = self.dir(task);
        let is_empty = !dir.upper().read_dir().is_ok_and(|mut entries| entries.next().is_some());
        if is_empty {
            return Ok(0);
        }
        let Some(_lock) = lock_stopped(&dir)? else { return Ok(0) };
        let bytes = worker_files::disk_usage(&dir.upper()).map_err(LeftFilesError::Layer)?;
        dir.clear_writable_layer().map_err(LeftFilesError::Layer)?;
        Ok(bytes)
    }

    /// Reads the root of a container in any state, without its mounts. Returns `None` if there is no such container.
    pub fn view_root<T: Send>(
        &self,
        task: TaskId,
        work: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
    ) -> Result<Option<T>, LeftFilesError> {
        let dir = self.dir(task);
        layout(&dir)?.map(|layout| left_files::view(&dir, &layout, work)).transpose()
    }

    /// Reads the root of a stopped or never started container, with its bind mounts and local volumes. Returns `None` if the
    /// container runs or does not exist.
    pub fn files_left<T: Send>(
        &self,
        task: TaskId,
        work: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
    ) -> Result<Option<T>, LeftFilesError> {
        let dir = self.dir(task);
        // The lock only waits for a start in progress. A slow reader must not delay the next one.
        if !dir.is_stopped() && lock_stopped(&dir)?.is_none() {
            return Ok(None);
        }
        layout(&dir)?.map(|layout| left_files::read(&dir, &layout, work)).transpose()
    }

    /// Like [`files_left`](Self::files_left), but writable wherever the container could write. A start waits for it.
    pub fn edit_files_left<T: Send>(
        &self,
        task: TaskId,
        work: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
    ) -> Result<Option<T>, LeftFilesError> {
        let dir = self.dir(task);
        let Some(_lock) = lock_stopped(&dir)? else { return Ok(None) };
        let Some(layout) = layout(&dir)? else { return Ok(None) };
        let namespace = layout.users.as_ref().map(|users| self.open_user_namespace(users)).transpose()?;
        left_files::write(&dir, &layout, namespace.as_ref(), work).map(Some)
    }

    fn open_user_namespace(&self, users: &UserMap) -> Result<OwnedFd, LeftFilesError> {
        let namespaces = self.namespaces(users)?;
        let opened = File::open(format!("/proc/{}/ns/user", namespaces.process()));
        opened.map(OwnedFd::from).map_err(LeftFilesError::Layer)
    }
}

fn layout(dir: &ContainerDir) -> Result<Option<RootLayout>, LeftFilesError> {
    dir.path().exists().then(|| RootLayout::read(dir)).transpose().map_err(LeftFilesError::Mounts)
}

/// Locks a container's directory, unless the container runs or does not exist.
fn lock_stopped(dir: &ContainerDir) -> Result<Option<File>, LeftFilesError> {
    if !dir.path().exists() {
        return Ok(None);
    }
    let lock = dir.lock().map_err(LeftFilesError::Layer)?;
    Ok(dir.is_stopped().then_some(lock))
}
