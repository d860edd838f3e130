//! Runs image builds for `shoal build` and for stacks.

mod display;
mod error;
mod output;
mod prepare;
mod provider;
mod ssh;

pub use deployment::build_input::{BuildInput, DockerfileSource, SecretSource};
pub use error::BuildError;
pub(crate) use error::counted;
pub use output::Output;

use crate::{commands::Session, error::CliError, output::build_progress::diagnostics};
use display::Display;
use futures::{StreamExt, future::try_join_all, stream::select_all};
use proto::{blocking, wire::BuildResult};
use provider::LocalProvider;
use std::{fs::File, pin::pin, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, MissedTickBehavior, interval_at},
};
use tokio_stream::wrappers::ReceiverStream;

/// The number of events of one build that may wait for the display.
const QUEUED_EVENTS: usize = 64;
/// The time between updates of the display.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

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
