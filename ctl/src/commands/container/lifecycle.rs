//! `stop`, `restart`, `kill`, `pause`, `unpause`, `rename`, `update`, `wait` and `rm`.

use super::{all, find};
use crate::{
    args::lifecycle::{ContainerNames, KillArgs, RenameArgs, RmArgs, StopArgs, UpdateArgs},
    client::Client,
    commands::{Session, several::Refusals},
    error::CliError,
    spec,
};
use futures::{StreamExt, stream};
use proto::wire::{
    KillContainerRequest, PauseContainerRequest, RemoveContainerRequest, RenameContainerRequest,
    RestartContainerRequest, StopContainerRequest, UnpauseContainerRequest, UpdateContainerRequest,
    WaitContainerRequest,
};
use std::pin::pin;
use tonic::{Code, Response, Status};

/// The grace period for `--time -1`, about 68 years. It is finite so that the daemon can add it to a time.
const INDEFINITE_SECONDS: u64 = i32::MAX as u64;

/// How a command processes several containers.
#[derive(Debug, Clone, Copy)]
struct Batch {
    /// The maximum number of RPCs in flight.
    concurrency: usize,
    /// Whether a missing container is only a warning.
    ignores_missing: bool,
}

/// For commands whose order matters, as when a container depends on an earlier one.
const SEQUENTIAL: Batch = Batch { concurrency: 1, ignores_missing: false };
/// For commands that would otherwise wait for one grace period after another.
const PARALLEL: Batch = Batch { concurrency: 50, ignores_missing: false };

/// Stops containers.
pub async fn stop(session: &Session, args: StopArgs) -> Result<(), CliError> {
    let (grace_ms, signal) = (grace_ms(args.time), args.signal.unwrap_or_default());
    let rpc = |client: Client, container: String| {
        let request = StopContainerRequest { container, grace_ms, signal: signal.clone() };
        async move { client.node().stop_container(request).await }
    };
    // `shoal stop app db` stops the database only after its client.
    let batch = if session.is_docker() { PARALLEL } else { SEQUENTIAL };
    batch.run(session, &args.containers, rpc, |name, _| name.to_owned()).await
}

/// Restarts containers.
pub async fn restart(session: &Session, args: StopArgs) -> Result<(), CliError> {
    let (grace_ms, signal) = (grace_ms(args.time), args.signal.unwrap_or_default());
    let rpc = |client: Client, container: String| {
        let request = RestartContainerRequest { container, grace_ms, signal: signal.clone() };
        async move { client.engine().restart_container(request).await }
    };
    SEQUENTIAL.run(session, &args.containers, rpc, |name, _| name.to_owned()).await
}

/// Sends a signal to containers.
pub async fn kill(session: &Session, args: KillArgs) -> Result<(), CliError> {
    let signal = args.signal.unwrap_or_default();
    let rpc = |client: Client, container: String| {
        let request = KillContainerRequest { container, signal: signal.clone() };
        async move { client.engine().kill_container(request).await }
    };
    PARALLEL.run(session, &args.containers, rpc, |name, _| name.to_owned()).await
}

/// Pauses containers.
pub async fn pause(session: &Session, args: ContainerNames) -> Result<(), CliError> {
    let rpc = |client: Client, container: String| async move {
        client.engine().pause_container(PauseContainerRequest { container }).await
    };
    PARALLEL.run(session, &args.containers, rpc, |name, _| name.to_owned()).await
}

/// Resumes paused containers.
pub async fn unpause(session: &Session, args: ContainerNames) -> Result<(), CliError> {
    let rpc = |client: Client, container: String| async move {
        client.engine().unpause_container(UnpauseContainerRequest { container }).await
    };
    PARALLEL.run(session, &args.containers, rpc, |name, _| name.to_owned()).await
}

/// Renames a container.
pub async fn rename(session: &Session, args: RenameArgs) -> Result<(), CliError> {
    let request = RenameContainerRequest { container: args.container, name: args.name };
    session.client().await?.engine().rename_container(request).await.map(drop).map_err(CliError::node)
}

/// Changes the limits and restart policy of containers.
pub async fn update(session: &Session, args: UpdateArgs) -> Result<(), CliError> {
    let changes = spec::update_request(&args)?;
    let rpc = |client: Client, container: String| {
        let request = UpdateContainerRequest { container, ..changes.clone() };
        async move { client.engine().update_container(request).await.map_err(spec::with_container_flags) }
    };
    SEQUENTIAL
        .run(session, &args.containers, rpc, |name, updated| {
            updated.warnings.iter().for_each(|warning| session.printer.warning(warning));
            name.to_owned()
        })
        .await
}

/// Waits for containers to exit, and prints their exit codes.
pub async fn wait(session: &Session, args: ContainerNames) -> Result<(), CliError> {
    let rpc = |client: Client, container: String| async move {
        client.node().wait_container(WaitContainerRequest { container, ..Default::default() }).await
    };
    PARALLEL.run(session, &args.containers, rpc, |_, exit| exit.code.to_string()).await
}

/// Removes containers.
pub async fn rm(session: &Session, args: RmArgs) -> Result<(), CliError> {
    if args.link {
        return remove_links(session, &args.containers).await;
    }
    let (force, volumes) = (args.force, args.volumes);
    let rpc = |client: Client, container: String| async move {
        client.node().remove_container(RemoveContainerRequest { container, force, volumes }).await
    };
    let batch = Batch { ignores_missing: force, ..PARALLEL };
    batch.run(session, &args.containers, rpc, |name, _| name.to_owned()).await
}

async fn remove_links(session: &Session, links: &[String]) -> Result<(), CliError> {
    let rpc = |client: Client, link: String| async move {
        let Some((container, alias)) = link.trim_start_matches('/').split_once('/') else {
            return Err(Status::invalid_argument(format!("invalid link `{link}`: expected CONTAINER/ALIAS")));
        };
        let (container, remove_links) = (container.to_owned(), vec![alias.to_owned()]);
        client
            .engine()
            .update_container(UpdateContainerRequest { container, remove_links, ..Default::default() })
            .await
    };
    SEQUENTIAL.run(session, links, rpc, |link, _| link.to_owned()).await
}

fn grace_ms(seconds: Option<i64>) -> Option<u64> {
    seconds.map(|seconds| u64::try_from(seconds).unwrap_or(u64::MAX).min(INDEFINITE_SECONDS) * 1000)
}

impl Batch {
    /// Calls `rpc` for each container and prints a `line` for each success, in the order of `names`. A failure
    /// does not stop the other containers.
    async fn run<T, F>(
        self,
        session: &Session,
        names: &[String],
        rpc: impl Fn(Client, String) -> F,
        line: impl Fn(&str, T) -> String,
    ) -> Result<(), CliError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let client = session.client().await?;
        let calls: Vec<_> = names.iter().map(|name| call(&client, name, &rpc)).collect();
        let mut responses = pin!(stream::iter(calls).buffered(self.concurrency));
        let mut refusals = Refusals::default();
        for name in names {
            let Some(response) = responses.next().await else { break };
            match response {
                Err(status) if self.ignores_missing && status.code() == Code::NotFound => {
                    session.printer.warning(status.message());
                }
                response => {
                    if let Some(response) = refusals.take(response.map_err(CliError::node))? {
                        session.printer.line(&line(name.as_str(), response.into_inner()))?;
                    }
                }
            }
        }
        refusals.finish()
    }
}

/// Calls `rpc` with a name. The daemon accepts a service task only by its full ID, so an unknown name is looked up
/// among the tasks.
async fn call<T, F>(client: &Client, name: &str, rpc: &impl Fn(Client, String) -> F) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let missing = match rpc(client.clone(), name.to_owned()).await {
        Err(status) if status.code() == Code::NotFound => status,
        response => return response,
    };
    let Ok(containers) = all(client).await else { return Err(missing) };
    match find(&containers, name) {
        Ok(task) if !task.is_standalone() && task.id() != name => {
            rpc(client.clone(), task.id().to_owned()).await
        }
        _ => Err(missing),
    }
}
