//! Fetches a task's project files during its preparation, and puts them into its volumes when it starts.
//!
//! The second step is late because a task is prepared while its predecessor still runs, and may write until it has stopped.

use super::{
    node::Node,
    prepare::{Preparation, PrepareError},
};
use crate::storage::volumes::{Seed, TransferError};
use proto::{
    blocking,
    content_digest::ContentDigest,
    model::{
        Mount, MountKind, Task, TaskReason, VolumeOptions,
        project_files::{DIGEST_LABEL, FILE_NAME, PATH_LABEL},
        sent_paths::{SentPath, Tracked},
        stack::stack_of,
    },
};
use std::{
    fs::{self, File},
    path::Path,
    time::Duration,
};
use worker_core::{own_task::is_own, volumes::uses_volume};
use worker_images::ClusterError;

/// The delay between attempts to reach the leader.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A failure to provide a project path.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProjectFilesError {
    #[error("project path `{path}` is available only to the services of its stack: remove the mount")]
    NoStack { path: String },
    #[error("cannot fetch project path `{path}`; run `shoal stack deploy` to send it again")]
    Fetch { path: String, source: ClusterError },
    #[error("cannot extract project path `{path}`")]
    Extract { path: String, source: Box<TransferError> },
}

/// A mount whose project files are on this node.
pub(super) struct ProjectMount {
    path: String,
    seed: Seed,
    filling: Filling,
}

/// How an archive reaches its volume.
enum Filling {
    Anonymous,
    Named { volume: String, read_only: bool },
    Tracked(Tracked),
}

impl<P: Fn(String, Option<TaskReason>) + Send + Sync> Preparation<'_, P> {
    /// Returns the volumes that replace read-only bind mounts whose checkout is not on this node, by mount index.
    pub(super) async fn sent_copies(&self) -> Vec<(usize, MountKind)> {
        let (sent_paths, mut copies) = (self.task.spec.sent_paths(), Vec::new());
        for (index, mount) in self.task.spec.task.container.mounts.iter().enumerate() {
            let MountKind::Bind { source, .. } = &mount.kind else { continue };
            let Some(sent) = sent_paths.get(source).filter(|it| mount.read_only && it.tracked.is_none())
            else {
                continue;
            };
            let is_listed = self.task.node.is_some_and(|node| sent.live_nodes.contains(&node.to_string()));
            let (source, is_file, is_restart) = (source.clone(), sent.is_file, self.is_restart());
            let copy = self.node.volumes.data_path(self.task.id, index, None);
            let uses_copy = move || match is_restart {
                // Nothing is fetched for a restart, so it repeats the choice of the first run.
                true => copy.exists(),
                false => !(is_listed && fs::metadata(&source).is_ok_and(|it| it.is_file() == is_file)),
            };
            if blocking(uses_copy).await {
                copies.push((index, copy_volume(sent)));
            }
        }
        copies
    }

    /// Fetches the archives of all mounts. `owner` is the container's user and group.
    pub(super) async fn project_mounts(&self, owner: (u32, u32)) -> Result<Vec<ProjectMount>, PrepareError> {
        let mut fetched = Vec::new();
        for (index, mount) in self.task.spec.task.container.mounts.iter().enumerate() {
            let (Some(path), MountKind::Volume { name, .. }) = (mount.project_path(), &mount.kind) else {
                continue;
            };
            let archive = match mount.project_digest() {
                Some(digest) => Some((digest.clone(), self.fetch_archive(path, &digest).await?)),
                None => None,
            };
            let data = self.node.volumes.data_path(self.task.id, index, name.as_deref());
            let seed = Seed { data, archive, owner };
            let filling = match name.clone() {
                Some(volume) => Filling::Named { volume, read_only: mount.read_only },
                None => Filling::Anonymous,
            };
            fetched.push(ProjectMount { path: path.to_owned(), seed, filling });
        }
        for (source, SentPath { path, digest, tracked, .. }) in self.task.spec.sent_paths() {
            let is_mounted = self.task.spec.task.container.mounts.iter().any(|it| is_within(it, &source));
            let Some(tracked) = tracked.filter(|_| is_mounted) else { continue };
            let volumes = self.node.volumes.clone();
            let Some(data) = blocking(move || volumes.tracked_destination(&source)).await else { continue };
            let archive = self.fetch_archive(&path, &digest).await?;
            let seed = Seed { data, archive: Some((digest, archive)), owner };
            fetched.push(ProjectMount { path, seed, filling: Filling::Tracked(tracked) });
        }
        Ok(fetched)
    }

    async fn fetch_archive(&self, path: &str, digest: &ContentDigest) -> Result<File, PrepareError> {
        let stack = stack_of(&self.task.spec.labels).filter(|_| !is_own(self.task));
        let (Some(stack), Some(cluster)) = (stack, &self.node.pull.cluster) else {
            return Err(ProjectFilesError::NoStack { path: path.to_owned() }.into());
        };
        loop {
            match self.unless_cancelled(cluster.project_files(stack, digest)).await? {
                Ok(file) => return Ok(file),
                Err(ClusterError::Unavailable(_)) => {
                    self.unless_cancelled(tokio::time::sleep(RETRY_DELAY)).await?
                }
                Err(source) => return Err(ProjectFilesError::Fetch { path: path.to_owned(), source }.into()),
            }
        }
    }
}

fn copy_volume(sent: &SentPath) -> MountKind {
    let labels =
        [(PATH_LABEL.to_owned(), sent.path.clone()), (DIGEST_LABEL.to_owned(), sent.digest.to_string())];
    let subpath = sent.is_file.then(|| FILE_NAME.to_owned());
    let options = VolumeOptions { no_copy: true, subpath, labels: labels.into(), ..Default::default() };
    MountKind::Volume { name: None, options }
}

/// Whether a mount shows all or part of a volume or host path.
fn is_within(mount: &Mount, root: &str) -> bool {
    match &mount.kind {
        MountKind::Bind { source, .. } => Path::new(source).starts_with(root),
        MountKind::Volume { name, .. } => name.as_deref() == Some(root),
        MountKind::Tmpfs { .. } => false,
    }
}

/// Fills the volumes of a task that is about to start. Blocking.
pub(super) fn fill(node: &Node, mounts: Vec<ProjectMount>) -> Result<(), ProjectFilesError> {
    for ProjectMount { path, seed, filling } in mounts {
        let digest = seed.archive.as_ref().map(|(digest, _)| digest);
        let filled = match filling {
            Filling::Named { volume, read_only } => seed
                .fill_named(|| is_only_version(node, &volume, digest))
                .and_then(|()| if read_only { Ok(()) } else { seed.make_writable() }),
            Filling::Anonymous => seed.fill_anonymous(),
            Filling::Tracked(options) => seed.deliver(&options),
        };
        filled.map_err(|source| ProjectFilesError::Extract { path, source: Box::new(source) })?;
    }
    Ok(())
}

/// Whether every container that may have a volume mounted has the version `digest`.
fn is_only_version(node: &Node, volume: &str, digest: Option<&ContentDigest>) -> bool {
    let has_other = |task: &Task| {
        let mut mounts = task.spec.task.container.mounts.iter();
        (is_own(task) || !task.status.state.is_terminal())
            && uses_volume(task, volume)
            && !mounts.any(|mount| mount.project_digest().as_ref() == digest)
    };
    node.ledger.tasks().is_ok_and(|tasks| !tasks.iter().any(has_other))
}
