//! The containers that fetch a followed repository, and run the CLI on its files.

use crate::node::Node;
use build_core::planner::proxy_env;
use builder::fetch::{Branches, FetchError, Fetcher, Head, jail::JailCommand};
use manager::caller::Caller;
use manager_core::state::records::sources::{Repository, Source};
use proto::{error_chain::full_chain, model::Name, wire::BuildOptions};
use std::{env, time::Duration};
use tokio::{
    sync::mpsc,
    task::{JoinSet, spawn_blocking},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use worker::{BuildNetwork, BuildOutput, BuildRunError, BuildSettings};
use worker_images::StagingDir;

const POLL_TIMEOUT: Duration = Duration::from_secs(30);
const CHECKOUT_TIMEOUT: Duration = Duration::from_secs(600);
const MEMORY_BYTES: u64 = 1 << 30;
/// Not 1, which `stack diff --exit-code` returns for a difference.
const REJECTED_EXIT_CODE: i32 = 2;

/// A commit in a temporary directory.
pub(super) struct Checkout {
    pub head: Head,
    node: Node,
    fetcher: Fetcher,
    /// Taken when it is dropped.
    directory: Option<StagingDir>,
}

impl Checkout {
    /// Returns the head of a repository, without its files.
    pub async fn poll(node: &Node, repository: &Repository) -> Result<Head, String> {
        Ok(Self::fetch(node, repository, false).await?.head.clone())
    }

    /// Checks out the head of a repository.
    pub async fn of(node: &Node, repository: &Repository) -> Result<Self, String> {
        Self::fetch(node, repository, true).await
    }

    /// Lists the branches of a repository.
    pub async fn branches(node: &Node, repository: &Repository) -> Result<Branches, String> {
        let (fetcher, directory) = (fetcher(node).await?, staging_dir(node).await?);
        within(POLL_TIMEOUT, fetcher.branches(&repository.url, &repository.credentials, directory.path()))
            .await
    }

    async fn fetch(node: &Node, repository: &Repository, checks_out: bool) -> Result<Self, String> {
        let (fetcher, directory) = (fetcher(node).await?, staging_dir(node).await?);
        let path = directory.path().to_owned();
        let mut this =
            Self { head: Head::default(), node: node.clone(), fetcher, directory: Some(directory) };
        let limit = if checks_out { CHECKOUT_TIMEOUT } else { POLL_TIMEOUT };
        this.head =
            within(limit, this.fetcher.follow(&repository.url, &repository.credentials, checks_out, &path))
                .await?;
        Ok(this)
    }

    /// Runs `shoal stack ARGS` with the source's files, profiles and variables as `caller`, and returns the exit code.
    pub async fn run(
        &self,
        stack: &Name,
        source: &Source,
        args: Vec<String>,
        caller: Caller,
        mut on_output: impl FnMut(BuildOutput),
    ) -> Result<i32, BuildRunError> {
        let (Some(repository), Some(directory)) = (&source.repository, &self.directory) else {
            return Err(BuildRunError::Canceled);
        };
        for note in &self.head.notes {
            on_output(BuildOutput::Stderr(format!("shoal: note: {note}\n").into()));
        }
        if let Some(reason) = self.head.rejection_of(directory.path(), &repository.url.directory) {
            on_output(BuildOutput::Stderr(format!("shoal: error: {reason}\n").into()));
            return Ok(REJECTED_EXIT_CODE);
        }
        let files = repository.files.iter().map(|file| format!("--compose-file={file}"));
        let profiles = repository.profiles.iter().map(|profile| format!("--profile={profile}"));
        let images = repository.images_from.iter().map(|stack| format!("--images-from={stack}"));
        let args = ["stack".to_owned()].into_iter().chain(args).chain(files).chain(profiles).chain(images);
        let command = JailCommand {
            is_preview: source.preview.is_some(),
            env_files: source.env_files.clone(),
            args: args.chain(["--prune".to_owned(), stack.to_string()]).collect(),
            directory: repository.url.directory.clone(),
            commit: self.head.commit.clone(),
            variables: source.variables.clone(),
        };
        let ((connections, mut accepted), (output, mut chunks)) = (mpsc::channel(1), mpsc::channel(4));
        let fetcher = Fetcher { output, ..self.fetcher.clone() };
        let run = async move { fetcher.run_jailed(&command, directory.path(), connections).await };
        let collect = async {
            let mut served = JoinSet::new();
            loop {
                // Receiving from a channel is cancel safe.
                tokio::select! {
                    Some(stream) = accepted.recv() => drop(served.spawn(self.node.clone().serve_as(caller, stream))),
                    chunk = chunks.recv() => match chunk {
                        Some(chunk) => on_output(chunk),
                        None => break,
                    },
                }
            }
        };
        tokio::join!(run, collect).0
    }
}

impl Drop for Checkout {
    fn drop(&mut self) {
        // Removing a large tree blocks.
        let directory = self.directory.take();
        spawn_blocking(move || drop(directory));
    }
}

async fn staging_dir(node: &Node) -> Result<StagingDir, String> {
    let images = node.distribution.images().await.map_err(|status| status.message().to_owned())?;
    images.staging_dir().await.map_err(|error| full_chain(&error))
}

async fn within<T>(limit: Duration, fetch: impl Future<Output = Result<T, FetchError>>) -> Result<T, String> {
    match timeout(limit, fetch).await {
        Ok(Err(FetchError::Failed { reason, .. })) => Err(reason),
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err(format!("timed out after {} s", limit.as_secs())),
    }
}

/// Returns a fetcher with the daemon's proxy settings, and the network access of a limited user's build.
async fn fetcher(node: &Node) -> Result<Fetcher, String> {
    let runner = node.engine().await.map_err(|status| status.message().to_owned())?.build_runner();
    let can_limit_memory = runner.memory_warning(&BuildSettings::default()).is_none();
    let memory_bytes = if can_limit_memory { MEMORY_BYTES } else { 0 };
    let options = BuildOptions { memory_bytes, restricts_host_gateway: true, ..Default::default() };
    let variables =
        env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    Ok(Fetcher {
        runner,
        settings: BuildSettings::from_options(&options)?,
        network: BuildNetwork::Node,
        proxy_env: proxy_env(&variables.collect()),
        output: mpsc::channel(1).0,
        cancel: CancellationToken::new(),
    })
}
