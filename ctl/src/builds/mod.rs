//! Runs image builds for `shoal build` and for stacks.

mod display;
mod error;
mod output;
mod prepare;
mod provider;
mod ssh;

pub use error::BuildError;
pub(crate) use error::counted;
pub use output::Output;

use crate::{commands::Session, error::CliError, output::build_progress::diagnostics};
use display::Display;
use futures::{StreamExt, future::try_join_all, stream::select_all};
use proto::blocking;
use proto::wire::{BuildOptions, BuildResult};
use provider::LocalProvider;
use std::{collections::BTreeMap, fs::File, io, path::PathBuf, pin::pin, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    task,
    time::{Instant, MissedTickBehavior, interval_at},
};
use tokio_stream::wrappers::ReceiverStream;

/// The number of events of one build that may wait for the display.
const QUEUED_EVENTS: usize = 64;
/// The time between updates of the display.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// The inputs of one build. Relative paths start at the working directory.
#[derive(Default)]
pub struct BuildInput {
    /// The options, without the Dockerfile and the contexts. The caller sets `on_cluster`.
    pub options: BuildOptions,
    /// A directory, a URL, or `-` for standard input.
    pub context: String,
    /// The Dockerfile.
    pub dockerfile: DockerfileSource,
    /// The named contexts: a directory, a URL or `docker-image://REFERENCE` by name.
    pub contexts: BTreeMap<String, String>,
    /// The secrets by ID.
    pub secrets: BTreeMap<String, SecretSource>,
    /// An agent's socket, or private keys, by ID. Empty for `$SSH_AUTH_SOCK`.
    pub ssh: BTreeMap<String, Vec<PathBuf>>,
}

/// The location of a Dockerfile.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum DockerfileSource {
    /// `Dockerfile` in the context.
    #[default]
    Default,
    /// A path from the working directory, or inside a context that is a URL or an archive.
    Path(PathBuf),
    /// The content.
    Inline(String),
    /// Standard input.
    Stdin,
}

/// The location of a secret's value.
#[derive(Clone, PartialEq, Eq)]
pub enum SecretSource {
    /// A file.
    File(PathBuf),
    /// An environment variable.
    Env(String),
    /// The value itself.
    Value(Vec<u8>),
}

/// The style of progress output, which goes to standard error.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ProgressMode {
    /// tty on a terminal, otherwise one line for each finished step
    #[default]
    Auto,
    /// One line for each step, updated in place
    Tty,
    /// Numbered lines, with all output of the steps
    Plain,
    /// Only warnings and errors
    Quiet,
}

/// Checks all inputs, then connects and runs the builds concurrently. Returns the results in the order of the inputs.
///
/// Each input has a name for progress and errors, such as its service, which may be empty for a single build. The first failure
/// cancels the other builds, and so does dropping the future.
pub async fn run(
    session: &Session,
    inputs: Vec<(String, BuildInput)>,
    progress: ProgressMode,
) -> Result<Vec<BuildResult>, CliError> {
    run_into(session, inputs, progress, None).await
}

/// Runs one build like [`run`], and writes the files of its target stage to each output.
pub async fn run_one(
    session: &Session,
    mut input: BuildInput,
    progress: ProgressMode,
    outputs: &[Output],
) -> Result<Vec<BuildResult>, CliError> {
    input.options.export_files = !outputs.is_empty();
    let inputs = vec![(String::new(), input)];
    if outputs.is_empty() {
        return run(session, inputs, progress).await;
    }
    // A failed build must not leave a partial output.
    let archive = Arc::new(tempfile::tempfile().map_err(|cause| BuildError::File {
        action: "create a temporary file in",
        path: std::env::temp_dir(),
        cause,
    })?);
    let results = run_into(session, inputs, progress, Some(archive.clone())).await?;
    for output in outputs {
        output.clone().write(session, &archive).await?;
    }
    Ok(results)
}

async fn run_into(
    session: &Session,
    inputs: Vec<(String, BuildInput)>,
    progress: ProgressMode,
    archive: Option<Arc<File>>,
) -> Result<Vec<BuildResult>, CliError> {
    let prepared = blocking(move || prepare::all(inputs)).await?;
    for warning in prepared.iter().flat_map(|build| &build.warnings) {
        session.printer.note(&format!("WARNING: {warning}"));
    }
    let client = session.client().await?;
    let mut display =
        Display::new(session, progress, prepared.iter().map(|build| build.name.clone()).collect());
    let (mut builds, mut receivers, mut providers) = (Vec::new(), Vec::new(), Vec::new());
    for (index, prepare::Prepared { name, options, resources, .. }) in prepared.into_iter().enumerate() {
        let (sender, receiver) = mpsc::channel(QUEUED_EVENTS);
        let provider =
            Arc::new(LocalProvider { resources, events: sender.downgrade(), archive: archive.clone() });
        let build = build_client::build(client.builds(), options, provider.clone(), sender);
        builds.push(
            async move { build.await.map_err(|status| BuildError::from_build_status(status).of(&name)) },
        );
        receivers.push(ReceiverStream::new(receiver).map(move |event| (index, event)));
        providers.push(provider);
    }
    let show = async {
        let mut events = pin!(select_all(receivers));
        let mut refresh = interval_at(Instant::now() + REFRESH_INTERVAL, REFRESH_INTERVAL);
        refresh.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                event = events.next() => match event {
                    Some((index, event)) => display.event(index, event),
                    None => break,
                },
                _ = refresh.tick() => display.refresh(),
            }
        }
    };
    // The block drops the other builds after a failure, which ends their events.
    let (results, ()) = tokio::join!(async move { try_join_all(builds).await }, show);
    display.finish(results.is_ok());
    for provider in providers {
        provider.resources.save_digests();
    }
    Ok(results?)
}

/// Reports the errors and warnings of a Dockerfile, without a daemon. Fails if there are any.
pub async fn check(session: &Session, input: BuildInput) -> Result<(), CliError> {
    let (file, content, report) = blocking(move || prepare::check(input)).await?;
    let mut findings: Vec<_> = report.errors.iter().map(|error| ("", error)).collect();
    findings.extend(report.warnings.iter().map(|warning| ("warning: ", warning)));
    if findings.is_empty() {
        return Ok(session.printer.line("Check complete, no warnings found.")?);
    }
    findings.sort_by_key(|(_, finding)| finding.position);
    session.printer.line(&diagnostics::render(&file, &content, &findings))?;
    Err(BuildError::Check { file, errors: report.errors.len(), warnings: report.warnings.len() }.into())
}
