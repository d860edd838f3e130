//! restic repositories: those that this node holds, and its access to those of other nodes and of the bucket.
//!
//! ```text
//!   restic --> relay --> cluster port of the holder --> service --> rest --> store
//!      |         '--------- if this node is the holder ---------------^
//!      '--> bucket
//! ```

mod bucket;
mod relay;
mod rest;
mod rules;
mod service;
mod store;

use crate::{config::DaemonConfig, distribution::Distribution};
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use pki::Peer;
use proto::{
    model::NodeId,
    wire::{
        RepositoryAccess, RepositoryStep, ResticRepository, ResticSnapshot, VolumePeer, VolumeStepEvent,
        VolumeStepResult, repository_step::Kind, restic_repository::Location,
    },
};
use relay::{Holder, OPEN_TIMEOUT, Relay};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};
use store::Store;
use tokio::sync::{OwnedMutexGuard, mpsc};
use tonic::Status;
use tracing::warn;
use worker::{Restic, ResticBinary, ResticEndpoint, ResticError};

/// Receives progress and the data of a dump, but not the result.
pub(crate) type Events = mpsc::Sender<Result<VolumeStepEvent, Status>>;

/// Runs restic on repositories. The bucket is also available outside a cluster. Clones share the state.
///
/// Dropping a future kills restic. A missing repository or snapshot is `NOT_FOUND`, a wrong key or a denial
/// `PERMISSION_DENIED`, damage `DATA_LOSS`, and a full disk `RESOURCE_EXHAUSTED`.
#[derive(Clone)]
pub(crate) struct Repositories {
    directory: PathBuf,
    pressure_percent: u8,
    hostname: String,
    distribution: Distribution,
    /// One lock for each repository that this node is writing to or checking.
    locks: Arc<Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>>,
}

#[derive(Clone, Copy)]
enum Job<'a> {
    Backup(&'a ResticSnapshot, &'a Path),
    Restore(&'a str, &'a Path),
    Step(&'a Kind),
}

impl Repositories {
    pub(crate) fn new(config: &DaemonConfig, distribution: Distribution) -> Self {
        Self {
            directory: config.repository_dir(),
            pressure_percent: config.disk_marks.refuse_above,
            hostname: config.hostname.clone(),
            distribution,
            locks: Arc::default(),
        }
    }

    /// Returns restic's version, or `None` if no supported one is installed.
    pub(crate) async fn version(&self) -> Option<String> {
        match ResticBinary::find().await {
            Ok(binary) => Some(binary.version),
            Err(ResticError::NotInstalled) => None,
            Err(error) => {
                warn!(error = Status::from(error).message(), "cannot use the installed restic");
                None
            }
        }
    }

    /// Stores the directory `source` as `_data` or, in mode `dump`, the file as `dump`. Creates the repository if needed.
    /// Unreadable files fail it, unless they vanished in mode `live`. Returns `size_bytes` and `added_bytes`.
    pub(crate) async fn backup(
        &self,
        repository: &ResticRepository,
        snapshot: &ResticSnapshot,
        source: &Path,
        events: Option<&Events>,
    ) -> Result<VolumeStepResult, Status> {
        self.perform(repository, Job::Backup(snapshot, source), events).await
    }

    /// Restores the content, owner and mode of `_data` into `directory` itself, which is empty or missing. Verifies and
    /// syncs the files.
    pub(crate) async fn restore(
        &self,
        repository: &ResticRepository,
        snapshot: &str,
        directory: &Path,
        events: Option<&Events>,
    ) -> Result<(), Status> {
        self.perform(repository, Job::Restore(snapshot, directory), events).await.map(drop)
    }

    /// Runs a step. The result's `snapshots` are sorted oldest first.
    pub(crate) async fn run(
        &self,
        step: RepositoryStep,
        events: Option<&Events>,
    ) -> Result<VolumeStepResult, Status> {
        let (Some(repository), Some(kind)) = (&step.repository, &step.kind) else {
            return Err(Status::invalid_argument("the step has no repository, or an unknown kind"));
        };
        self.perform(repository, Job::Step(kind), events).await
    }

    /// Runs a job, and names its repositories in the error.
    fn perform<'a>(
        &'a self,
        repository: &'a ResticRepository,
        job: Job<'a>,
        events: Option<&'a Events>,
    ) -> BoxFuture<'a, Result<VolumeStepResult, Status>> {
        async move {
            self.execute(repository, job, events).await.map_err(|status| {
                let from =
                    job.source().map(|from| format!(", copying from {}", describe(from))).unwrap_or_default();
                Status::new(
                    status.code(),
                    format!("repository {}{from}: {}", describe(repository), status.message()),
                )
            })
        }
        .boxed()
    }

    async fn execute(
        &self,
        repository: &ResticRepository,
        job: Job<'_>,
        events: Option<&Events>,
    ) -> Result<VolumeStepResult, Status> {
        let is_exclusive = job.access() != RepositoryAccess::Read || matches!(job, Job::Step(Kind::Check(_)));
        let _lock = if is_exclusive { Some(self.lock(repository).await) } else { None };
        if let Job::Step(Kind::Delete(_)) = job {
            return self.delete(repository).await.map(|()| VolumeStepResult::default());
        }
        let binary = ResticBinary::find().await.map_err(|error| {
            Status::failed_precondition(format!(
                "on node {}, {}",
                self.hostname,
                Status::from(error).message()
            ))
        })?;
        let mut relays = Vec::new();
        let repository = self.open(repository, job.access(), &mut relays).await?;
        let from = match job.source() {
            Some(from) => Some(self.open(from, RepositoryAccess::Read, &mut relays).await?),
            None => None,
        };
        // restic has one set of credentials.
        if repository.bucket.is_some()
            && from.as_ref().is_some_and(|from| from.bucket.is_some() && from.bucket != repository.bucket)
        {
            return Err(Status::invalid_argument("cannot copy from one bucket to another"));
        }
        let restic = Restic { binary, repository, from, events: events.cloned() };
        let mut relays: FuturesUnordered<_> = relays.into_iter().map(Relay::run).collect();
        // A relay's failure has the cause, and kills restic, which would retry.
        tokio::select! {
            biased;
            Some(status) = relays.next() => Err(status),
            result = job.run(&restic) => Ok(result?),
        }
    }

    async fn lock(&self, repository: &ResticRepository) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
            locks.entry(describe(repository)).or_default().clone()
        };
        lock.lock_owned().await
    }

    /// Deletes a repository of this node, which needs no restic.
    async fn delete(&self, repository: &ResticRepository) -> Result<(), Status> {
        if let Some(Location::Holder(peer)) = &repository.location
            && let Holder::Local { store, .. } =
                self.holder(peer, &repository.path, RepositoryAccess::Full)?
        {
            return rest::blocking(move || store.delete()).await;
        }
        Err(Status::invalid_argument("only its holder can delete it"))
    }

    /// Returns the endpoint of a repository, and adds the relay that it needs.
    async fn open(
        &self,
        repository: &ResticRepository,
        access: RepositoryAccess,
        relays: &mut Vec<Relay>,
    ) -> Result<ResticEndpoint, Status> {
        check_path(&repository.path)?;
        let password = repository.password.clone();
        match &repository.location {
            Some(Location::Bucket(target)) => {
                bucket::check(target).await?;
                Ok(ResticEndpoint { url: describe(repository), password, bucket: Some(target.clone()) })
            }
            Some(Location::Holder(peer)) => {
                let (relay, url) =
                    Relay::bind(self.holder(peer, &repository.path, access)?).await.map_err(|error| {
                        Status::failed_precondition(format!("cannot listen on loopback: {error}"))
                    })?;
                relays.push(relay);
                Ok(ResticEndpoint { url, password, bucket: None })
            }
            None => Err(Status::invalid_argument("it has no location")),
        }
    }

    fn holder(&self, peer: &VolumePeer, path: &str, access: RepositoryAccess) -> Result<Holder, Status> {
        // A restore reads this node's repositories before it has an identity. No peer that the leader names lacks an ID.
        if peer.node_id.is_empty() && access == RepositoryAccess::Read {
            return Ok(Holder::Local { store: self.store(path)?, access });
        }
        let node =
            peer.node_id.parse::<NodeId>().map_err(|error| Status::invalid_argument(error.to_string()))?;
        let credentials = self.distribution.credentials()?;
        if node == credentials.identity().node {
            return Ok(Holder::Local { store: self.store(path)?, access });
        }
        // Pings queue behind the data on a slow link.
        let channel = pki::patient_channel(&peer.addr, Peer::Node(node), &credentials, OPEN_TIMEOUT)
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Holder::Remote { channel, path: path.to_owned() })
    }

    fn store(&self, path: &str) -> Result<Store, Status> {
        check_path(path)?;
        Ok(Store { directory: self.directory.join(path), pressure_percent: self.pressure_percent })
    }
}

impl<'a> Job<'a> {
    fn access(self) -> RepositoryAccess {
        match self {
            Self::Restore(..) | Self::Step(Kind::List(_) | Kind::Check(_) | Kind::Dump(_)) => {
                RepositoryAccess::Read
            }
            Self::Backup(..) | Self::Step(Kind::Init(_) | Kind::Replicate(_)) => RepositoryAccess::Append,
            Self::Step(Kind::Forget(_) | Kind::Delete(_)) => RepositoryAccess::Full,
        }
    }

    fn source(self) -> Option<&'a ResticRepository> {
        match self {
            Self::Step(Kind::Replicate(step)) => step.from.as_ref(),
            _ => None,
        }
    }

    async fn run(self, restic: &Restic) -> Result<VolumeStepResult, ResticError> {
        let mut result = VolumeStepResult::default();
        match self {
            Self::Backup(snapshot, source) => result = restic.backup(snapshot, source).await?,
            Self::Restore(snapshot, directory) => restic.restore(snapshot, directory).await?,
            Self::Step(Kind::Init(_)) => restic.init().await?,
            Self::Step(Kind::List(_)) => result.snapshots = restic.list().await?,
            Self::Step(Kind::Replicate(step)) => restic.copy(&step.snapshots).await?,
            Self::Step(Kind::Forget(step)) => result.snapshots = restic.forget(&step.snapshots).await?,
            Self::Step(Kind::Check(step)) => restic.check(step.part, step.parts).await?,
            Self::Step(Kind::Dump(step)) => restic.dump(&step.snapshot).await?,
            Self::Step(Kind::Delete(_)) => unreachable!("a deletion starts no restic"),
        }
        Ok(result)
    }
}

fn check_path(path: &str) -> Result<(), Status> {
    if rules::is_repository(path) {
        return Ok(());
    }
    Err(Status::invalid_argument("invalid repository path: expected `volumes/NAME-ID` or `cluster`"))
}

/// Returns a repository's URL in the bucket, or its path and holder.
fn describe(repository: &ResticRepository) -> String {
    match &repository.location {
        Some(Location::Bucket(target)) => format!("{}/{}", target.url.trim_end_matches('/'), repository.path),
        Some(Location::Holder(peer)) => format!("{} on {}", repository.path, peer.hostname),
        None => repository.path.clone(),
    }
}
