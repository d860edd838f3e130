//! Fetches a task's project files during its preparation, and puts them into its volumes when it starts.
//!
//! The second step is late because a task is prepared while its predecessor still runs, and may write until it has stopped.

use super::{
    node::Node,
    prepare::{Preparation, PrepareError},
};
use crate::storage::volumes::{Seed, TransferError};
use proto::{
    content_digest::ContentDigest,
    model::{MountKind, Task, TaskReason, stack::stack_of},
};
use std::{fs::File, time::Duration};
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
    volume: Option<String>,
    seed: Seed,
    read_only: bool,
}

impl<P: Fn(String, Option<TaskReason>) + Send + Sync> Preparation<'_, P> {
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
            fetched.push(ProjectMount {
                path: path.to_owned(),
                volume: name.clone(),
                seed,
                read_only: mount.read_only,
            });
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

/// Fills the volumes of a task that is about to start. Blocking.
pub(super) fn fill(node: &Node, mounts: Vec<ProjectMount>) -> Result<(), ProjectFilesError> {
    for ProjectMount { path, volume, seed, read_only } in mounts {
        let digest = seed.archive.as_ref().map(|(digest, _)| digest);
        let filled = match volume {
            Some(volume) => seed
                .fill_named(|| is_only_version(node, &volume, digest))
                .and_then(|()| if read_only { Ok(()) } else { seed.make_writable() }),
            None => seed.fill_anonymous(),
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
