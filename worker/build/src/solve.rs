//! Runs the stages of a plan, each as soon as the stages that it reads are complete.

use crate::{
    BuildError, Built, Job, Progress,
    cache::{Cache, Draft, Lease},
    planning::BaseImages,
};
use build_core::{
    listing::Listing,
    plan::{Plan, Source, Stage},
};
use futures::future::join_all;
use proto::{error_chain::compact_chain, wire};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::{OnceCell, Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use worker::{BuildNetwork, BuildSettings};

/// The most commands that one build runs at once.
const MAX_PARALLEL_COMMANDS: usize = 8;

/// An immutable file system.
#[derive(Clone, Default)]
pub(crate) struct Snapshot {
    /// Identifies the exact content.
    pub id: String,
    /// The overlayfs directories, lowest first.
    pub layers: Vec<PathBuf>,
    /// Protects them from eviction.
    leases: Vec<Arc<Lease>>,
}

impl Snapshot {
    pub(crate) fn new(id: String, layers: Vec<PathBuf>) -> Self {
        Self { id, layers, leases: Vec::new() }
    }

    pub(crate) fn into_leases(self) -> Vec<Lease> {
        self.leases.into_iter().map(Arc::unwrap_or_clone).collect()
    }

    /// Adds a layer on top.
    pub(crate) fn with(mut self, lease: Lease) -> Self {
        // A linked layer has the same record on any parent, so the parent stays a part of the identity.
        self.id = build_core::cache::Key::new("snapshot", &self.id).and(&lease.id).finish();
        if !lease.record.is_empty {
            // A linked layer may come twice, which overlayfs rejects.
            self.layers.retain(|layer| *layer != lease.data());
            self.layers.push(lease.data());
        }
        self.leases.push(Arc::new(lease));
        self
    }
}

/// A complete stage.
pub(crate) struct Solved {
    pub snapshot: Snapshot,
    /// The record of each step that has an operation.
    pub records: Vec<Option<Lease>>,
}

/// The state of one build.
pub(crate) struct Build {
    pub cache: Arc<Cache>,
    pub job: Job,
    /// In milliseconds since the Unix epoch.
    pub started_at: i64,
    pub settings: BuildSettings,
    /// The default network of commands.
    pub network: BuildNetwork,
    /// Canceled by the client, or by the first step that fails.
    pub cancel: CancellationToken,
    /// A directory for the export. Its ID names the build.
    pub scratch: Draft,
    /// The owners of the holds on base images.
    pub holds: Mutex<Vec<String>>,
    /// The hashes of the files that steps have read from contexts and URLs.
    pub inputs: Mutex<BTreeSet<String>>,
    pub listings: BTreeMap<String, OnceCell<Arc<Listing>>>,
    pub remote_contexts: BTreeMap<String, OnceCell<Snapshot>>,
    pub commands: Semaphore,
}

/// A build with its plan.
pub(crate) struct Solver<'a> {
    pub build: &'a Build,
    pub plan: &'a Plan,
    pub images: &'a BaseImages,
    pub stages: Vec<watch::Sender<Option<Snapshot>>>,
}

pub(crate) async fn build(cache: Arc<Cache>, job: Job) -> Result<Option<Built>, BuildError> {
    let network = match job.options.network.as_str() {
        "" | "default" => BuildNetwork::Node,
        "none" => BuildNetwork::None,
        "host" => BuildNetwork::Host,
        other => {
            return Err(BuildError::Invalid(format!("invalid network `{other}`: use default, none or host")));
        }
    };
    let names = || job.options.contexts.iter().map(|context| context.name.clone()).chain([String::new()]);
    let build = Build {
        settings: BuildSettings::from_options(&job.options).map_err(BuildError::Invalid)?,
        network,
        started_at: crate::cache::now(),
        cancel: job.client.canceled(),
        scratch: cache.draft()?,
        holds: Mutex::default(),
        inputs: Mutex::default(),
        listings: names().map(|name| (name, OnceCell::new())).collect(),
        remote_contexts: names().map(|name| (name, OnceCell::new())).collect(),
        commands: Semaphore::new(MAX_PARALLEL_COMMANDS),
        cache,
        job,
    };
    let built = build.run().await;
    for owner in build.holds.into_inner().unwrap_or_else(PoisonError::into_inner) {
        if let Err(error) = build.job.store.release(&owner).await {
            warn!(%error, owner, "cannot release the base image of a build");
        }
    }
    built
}

impl Build {
    async fn run(&self) -> Result<Option<Built>, BuildError> {
        let (plan, images) = self.plan().await?;
        let stages = plan.stages.iter().map(|_| watch::Sender::new(None)).collect();
        let solver = Solver { build: self, plan: &plan, images: &images, stages };
        // Every stage runs to its end, also after a failure, so that its containers are gone.
        let solved = join_all((0..plan.stages.len()).map(|index| solver.solve(index))).await;
        let solved = self.first_cause(solved)?;
        if let Some(target) = solved.last().filter(|_| self.job.options.export_files) {
            let progress = self.job.client.step("exporting files".into()).await;
            let sent = solver.export_files(&target.snapshot).await;
            self.end_step(progress, sent.map(|()| ((), false))).await?;
            if self.job.options.tags.is_empty() && self.job.options.repository.is_empty() {
                return Ok(None);
            }
        }
        let progress = self.job.client.step("exporting to image".into()).await;
        let exported = solver.export(&solved).await;
        self.end_step(progress, exported.map(|built| (Some(built), false))).await
    }

    /// Reports a step's result. A failure cancels the other steps.
    pub(crate) async fn end_step<T>(
        &self,
        progress: Progress,
        result: Result<(T, bool), BuildError>,
    ) -> Result<T, BuildError> {
        let result =
            result.map_err(|error| if self.cancel.is_cancelled() { BuildError::Canceled } else { error });
        if result.is_err() {
            self.cancel.cancel();
        }
        report(progress, result).await
    }

    /// Returns the record for a key. Without `uses_cache`, only one that was created during this build counts, so that equal steps
    /// of two stages still share a record.
    pub(crate) fn find(&self, key: &str, uses_cache: bool) -> Option<Lease> {
        self.cache
            .find(key, self.started_at)
            .filter(|lease| uses_cache || lease.record.created_at >= self.started_at)
    }

    /// Returns all values, or else the error that canceled the others.
    pub(crate) fn first_cause<T>(&self, results: Vec<Result<T, BuildError>>) -> Result<Vec<T>, BuildError> {
        let causes = results.into_iter().filter(|result| !matches!(result, Err(BuildError::Canceled)));
        let values = causes.collect::<Result<_, _>>()?;
        if self.cancel.is_cancelled() { Err(BuildError::Canceled) } else { Ok(values) }
    }
}

/// Reports a step's result, which has a flag for a cache hit.
pub(crate) async fn report<T>(
    progress: Progress,
    result: Result<(T, bool), BuildError>,
) -> Result<T, BuildError> {
    let end = match &result {
        Ok((_, cached)) => wire::BuildStepEnd { cached: *cached, ..Default::default() },
        Err(BuildError::Canceled) => wire::BuildStepEnd { canceled: true, ..Default::default() },
        Err(error) => wire::BuildStepEnd { error: compact_chain(error), ..Default::default() },
    };
    progress.end(end).await;
    result.map(|(value, _)| value)
}

impl Solver<'_> {
    async fn solve(&self, index: usize) -> Result<Solved, BuildError> {
        let solved =
            self.run_stage(&self.plan.stages[index]).await.inspect_err(|_| self.build.cancel.cancel())?;
        self.stages[index].send_replace(Some(solved.snapshot.clone()));
        Ok(solved)
    }

    async fn run_stage(&self, stage: &Stage) -> Result<Solved, BuildError> {
        let mut solved = Solved { snapshot: self.snapshot(&stage.base).await?, records: Vec::new() };
        let (count, mut number) = (1 + stage.steps.iter().filter(|step| step.operation.is_some()).count(), 1);
        let name = if self.plan.stages.len() > 1 { format!("{} ", stage.name) } else { String::new() };
        for step in &stage.steps {
            let Some(operation) = &step.operation else {
                solved.records.push(None);
                continue;
            };
            self.await_inputs(operation).await?;
            number += 1;
            let progress =
                self.build.job.client.step(format!("[{name}{number}/{count}] {}", step.title)).await;
            let result = self.step(stage, step, operation, &solved.snapshot, &progress).await;
            let lease = self.build.end_step(progress, result).await.map_err(|error| match error {
                BuildError::Canceled => error,
                error => BuildError::Step {
                    location: format!("{}:{}", self.build.dockerfile_name(), step.position.line),
                    title: step.title.clone(),
                    source: Box::new(error),
                },
            })?;
            solved.records.push(Some(lease.clone()));
            solved.snapshot = solved.snapshot.with(lease);
        }
        Ok(solved)
    }

    /// Waits for a stage.
    pub(crate) async fn stage(&self, index: usize) -> Result<Snapshot, BuildError> {
        let mut receiver = self.stages[index].subscribe();
        let complete = async { receiver.wait_for(Option::is_some).await.ok()?.clone() };
        self.build.cancel.run_until_cancelled(complete).await.flatten().ok_or(BuildError::Canceled)
    }

    /// Returns the file system of a source. A context is copied whole, so that its content identifies it.
    pub(crate) async fn snapshot(&self, source: &Source) -> Result<Snapshot, BuildError> {
        match self.origin(source).await? {
            crate::steps::Origin::Layers(snapshot) if !matches!(source, Source::Context(_)) => Ok(snapshot),
            origin => {
                let progress = self.build.job.client.step("loading context".into()).await;
                let loaded = self.materialize(origin, "/", "/", &progress).await;
                self.build.end_step(progress, loaded.map(|snapshot| (snapshot, false))).await
            }
        }
    }
}
