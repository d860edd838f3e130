//! Performs the operation of one step, or finds its result in the cache.

mod copy;
mod remote;
mod run;

pub(crate) use copy::Origin;

use crate::{
    BuildError, Progress,
    cache::{Draft, Lease},
    files,
    solve::{Build, Snapshot, Solver},
};
use build_core::{
    cache::{Key, RecordKind},
    plan::{Mount, Operation, Source, Stage, Step},
};
use proto::blocking;

/// A record, and whether it was in the cache.
type Outcome = Result<(Lease, bool), BuildError>;

/// The parameters that all kinds of steps have.
struct StepInput<'a> {
    /// The key without the content of the sources.
    key: Key,
    title: &'a str,
    uses_cache: bool,
    parent: &'a Snapshot,
    progress: &'a Progress,
}

impl Build {
    /// Returns the layer for a key, which `create` fills if there is none. Concurrent builds share one execution.
    async fn layer(
        &self,
        key: Key,
        title: &str,
        uses_cache: bool,
        create: impl Future<Output = Result<Draft, BuildError>>,
    ) -> Outcome {
        let key = key.finish();
        let creating = self.cancel.run_until_cancelled(self.cache.lock(&key).write_owned()).await;
        let _creating = creating.ok_or(BuildError::Canceled)?;
        if let Some(lease) = self.find(&key, uses_cache) {
            return Ok((lease, true));
        }
        let draft = create.await?;
        let (stack, used_at) = (&self.job.options.stack, self.started_at);
        Ok((self.cache.insert(draft, &key, RecordKind::Layer, stack, title, used_at).await?, false))
    }
}

impl Solver<'_> {
    /// Waits for the stages that an operation reads, so that its progress shows only its own time.
    pub(crate) async fn await_inputs(&self, operation: &Operation) -> Result<(), BuildError> {
        let mut sources = Vec::new();
        match operation {
            Operation::Copy(copy) => sources.push(&copy.from),
            Operation::Run(run) => sources.extend(run.mounts.iter().filter_map(|mount| match mount {
                Mount::Bind { from, .. } | Mount::Cache { from, .. } => Some(from),
                _ => None,
            })),
            Operation::Workdir { .. } => {}
        }
        for source in sources {
            if let Source::Stage(index) = source {
                self.stage(*index).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn step(
        &self,
        stage: &Stage,
        step: &Step,
        operation: &Operation,
        parent: &Snapshot,
        progress: &Progress,
    ) -> Outcome {
        let (options, empty) = (&self.build.job.options, Snapshot::default());
        let parent =
            if matches!(operation, Operation::Copy(copy) if copy.is_linked) { &empty } else { parent };
        let is_filtered = options.no_cache_stages.iter().any(|name| name.eq_ignore_ascii_case(&stage.name));
        let input = StepInput {
            key: Key::of_step(&options.stack, &stage.platform, &parent.id, operation),
            title: &step.title,
            uses_cache: !options.no_cache && !is_filtered,
            parent,
            progress,
        };
        match operation {
            Operation::Run(run) => Box::pin(self.run(input, run)).await,
            Operation::Copy(copy) => Box::pin(self.copy(input, copy)).await,
            Operation::Workdir { path, user } => {
                let create = async {
                    let (draft, layers) = (self.build.cache.draft()?, parent.layers.clone());
                    let (path, user) = (path.clone(), user.clone());
                    blocking(move || {
                        files::workdir(&layers, &draft.data, &path, &user).map_err(BuildError::other)?;
                        Ok(draft)
                    })
                    .await
                };
                // The result is always the same, and a new record would invalidate the stages that share it.
                self.build.layer(input.key, input.title, true, create).await
            }
        }
    }
}
