//! `ps`, `stop`, `rm`, `wait` and `inspect`: the containers of this node.

use super::{Session, inspection, several::Refusals};
use crate::{
    args::container::{ContainerInspectArgs, PsArgs, RmArgs, StopArgs, WaitArgs},
    client::Client,
    error::CliError,
    output::{containers, listing, times},
    parse::filters,
};
use docker_core::container::{
    inspect::InspectedContainer,
    list::{FILTERS, chosen},
    names::find,
    parts::KnownContainer,
};
use proto::wire::{
    ListContainersRequest, ListContainersResponse, RemoveContainerRequest, StopContainerRequest, Task,
    WaitContainerRequest,
};
use tonic::Status;

/// Lists containers.
pub async fn ps(session: &Session, args: PsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, FILTERS, |_, _| {})?;
    let found = chosen(all(&session.client().await?).await?, &filters, args.all, args.last);
    let format = listing::Format::choose(&containers::LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = containers::rows(&found, !args.no_trunc, times::now_ms());
    Ok(session.printer.data(listing::render(&containers::LISTING, &format, rows)?)?)
}

/// Stops containers.
pub async fn stop(session: &Session, args: StopArgs) -> Result<(), CliError> {
    let mut node = session.client().await?.node();
    let grace_ms = args.time.map(|seconds| seconds.saturating_mul(1000));
    let mut refusals = Refusals::default();
    for container in args.containers {
        let request = StopContainerRequest { container: container.clone(), grace_ms };
        if refusals.take(node.stop_container(request).await.map_err(CliError::node))?.is_some() {
            session.printer.line(&container)?;
        }
    }
    refusals.finish()
}

/// Removes containers.
pub async fn rm(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let mut node = session.client().await?.node();
    let mut refusals = Refusals::default();
    for container in args.containers {
        let request =
            RemoveContainerRequest { container: container.clone(), force: args.force, volumes: args.volumes };
        if refusals.take(node.remove_container(request).await.map_err(CliError::node))?.is_some() {
            session.printer.line(&container)?;
        }
    }
    refusals.finish()
}

/// Waits for containers and prints how each ended.
pub async fn wait(session: &Session, args: WaitArgs) -> Result<(), CliError> {
    let mut node = session.client().await?.node();
    let mut refusals = Refusals::default();
    for container in args.containers {
        let request = WaitContainerRequest { container, ..Default::default() };
        if let Some(ended) = refusals.take(node.wait_container(request).await.map_err(CliError::node))? {
            session.printer.line(&ended.into_inner().code.to_string())?;
        }
    }
    refusals.finish()
}

/// Shows containers with all that is known of them.
pub async fn inspect(session: &Session, args: ContainerInspectArgs) -> Result<(), CliError> {
    let all = all(&session.client().await?).await?;
    let tasks: Vec<Task> = all.iter().map(KnownContainer::task).collect();
    let mut refusals = Refusals::default();
    let mut found = Vec::new();
    for name in args.containers {
        let task = find(&tasks, &name).map(|task| &task.id);
        let known = all.iter().find(|known| Some(&known.task().id) == task);
        let missing = || CliError::node(Status::not_found(format!("no such container on this node: {name}")));
        found.extend(refusals.take(known.ok_or_else(missing))?.map(InspectedContainer::from));
    }
    inspection::print(session, &found, args.format.as_deref())?;
    refusals.finish()
}

async fn all(client: &Client) -> Result<Vec<KnownContainer>, CliError> {
    let all = client.node().list_containers(ListContainersRequest {}).await.map_err(CliError::node)?;
    let ListContainersResponse { containers, network_names } = all.into_inner();
    let known = |container| KnownContainer { container, network_names: network_names.clone() };
    Ok(containers.into_iter().map(known).collect())
}
