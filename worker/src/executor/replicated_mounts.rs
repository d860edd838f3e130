//! Keeps a container from starting while one of its replicated volumes is unmounted, switching or unlinked.

use crate::storage::volumes::{Volumes, link};
use proto::{
    blocking,
    model::{MountKind, Task},
};
use std::{fs::File, io, path::PathBuf, time::Duration};
use worker_core::own_task::is_own;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Bounds the wait of a starting task, which the agent cannot cancel.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a container cannot use its volumes.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplicatedMountError {
    #[error("cannot mount volume `{0}`")]
    Unmounted(String, #[source] link::Unmounted),
    #[error(
        "volume `{0}` failed over or was converted while the container was starting: check `shoal volume ls --cluster`, \
         and try again"
    )]
    Changed(String),
    #[error("cannot lock the container's volumes")]
    Lock(#[from] io::Error),
}

/// The volumes and host paths of a container, as its preparation found them.
#[derive(Clone)]
pub(super) struct ReplicatedMounts {
    volumes: Volumes,
    sources: Vec<String>,
    /// The link of each source, if it is replicated.
    links: Vec<Option<PathBuf>>,
    is_standalone: bool,
}

impl ReplicatedMounts {
    /// Looks up the mounts of a task whose templates are expanded.
    pub(super) async fn find(volumes: &Volumes, task: &Task) -> Result<Self, ReplicatedMountError> {
        let sources = task.spec.task.container.mounts.iter().filter_map(|mount| match &mount.kind {
            MountKind::Bind { source, .. } => Some(source.clone()),
            MountKind::Volume { name, .. } => name.clone(),
            MountKind::Tmpfs { .. } => None,
        });
        let sources = Vec::from_iter(sources);
        let mut found =
            Self { volumes: volumes.clone(), sources, links: Vec::new(), is_standalone: is_own(task) };
        if found.sources.is_empty() {
            return Ok(found);
        }
        blocking(move || -> Result<Self, ReplicatedMountError> {
            for source in &found.sources {
                found.volumes.recover_link(source)?;
                found.links.push(found.volumes.link_of(source));
            }
            Ok(found)
        })
        .await
    }

    /// Waits until the devices are mounted. A standalone container fails instead. Cancel-safe.
    pub(super) async fn wait(&self, progress: impl Fn(String)) -> Result<(), ReplicatedMountError> {
        if self.links.iter().all(Option::is_none) {
            return Ok(());
        }
        let mut reported: Option<String> = None;
        loop {
            let mounts = self.clone();
            match blocking(move || mounts.check()).await {
                Err(ReplicatedMountError::Unmounted(name, _)) if !self.is_standalone => {
                    if reported.as_ref() != Some(&name) {
                        progress(format!("waiting for replicated volume {name} to be mounted on this node"));
                    }
                    reported = Some(name);
                }
                checked => return checked,
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Like [`Self::wait`], for a device that was unmounted after the preparation.
    pub(super) async fn wait_at_start(&self) -> Result<(), ReplicatedMountError> {
        if let Ok(waited) = tokio::time::timeout(START_TIMEOUT, self.wait(drop)).await {
            return waited;
        }
        let mounts = self.clone();
        blocking(move || mounts.check()).await
    }

    /// Checks the links, and keeps them unchanged until the result is dropped. `paths` adds inherited volumes.
    pub(super) async fn lock(self, paths: Vec<PathBuf>) -> Result<Vec<File>, ReplicatedMountError> {
        if self.sources.is_empty() && !self.is_standalone {
            return Ok(Vec::new());
        }
        blocking(move || -> Result<Vec<File>, ReplicatedMountError> {
            let locks = self.volumes.block_switches(&self.sources, &paths)?;
            self.check().map(|()| locks)
        })
        .await
    }

    fn check(&self) -> Result<(), ReplicatedMountError> {
        for (source, expected) in self.sources.iter().zip(&self.links) {
            if self.volumes.link_of(source) != *expected {
                return Err(ReplicatedMountError::Changed(source.clone()));
            }
            if let Some(Err(cause)) = expected.as_deref().map(link::check_mounted) {
                return Err(ReplicatedMountError::Unmounted(source.clone(), cause));
            }
        }
        Ok(())
    }
}
