//! The volumes of `stack rm --volumes`.

use super::Session;
use crate::{
    args::stack::RmArgs,
    client::Client,
    commands::{cluster_volumes, confirmation, several::Refusals, volume_backups},
    error::CliError,
    output::{
        cluster_volumes::{LISTING, row},
        listing::{Format, render},
        quote,
    },
};
use proto::{
    model::{Problems, host_path::is_host_path},
    wire::{ClusterVolume, GetStackRequest, ListClusterVolumesRequest, RemoveClusterVolumeRequest},
};
use tonic::Code;

/// Returns the volumes that go with the stacks, once the user has agreed to lose them.
pub async fn confirm(
    session: &Session,
    client: &Client,
    args: &RmArgs,
) -> Result<Vec<ClusterVolume>, CliError> {
    let mut problems = Problems::default();
    if args.detach {
        problems.add("--detach", "--volumes must wait for the tasks to stop: omit one of the two options");
    }
    problems.finish(())?;
    let mut stacks = Vec::new();
    for stack in &args.stacks {
        stacks.push(existing_name(client, stack).await?.unwrap_or_else(|| stack.clone()));
    }
    let request = ListClusterVolumesRequest { sizes: !args.force, ..Default::default() };
    let listed = cluster_volumes::list(session, client, request).await?.volumes.into_iter();
    let owned = listed.filter(|copy| stacks.contains(&copy.stack));
    let (defined, kept): (Vec<_>, Vec<_>) = owned.partition(|copy| copy.is_defined_by_stack);
    for copy in kept {
        let (name, node) = (copy.name(), &copy.hostname);
        if is_host_path(name) {
            session.printer.note(&format!("Keeping host path {} on node {node}", quote::one_line(name)));
            continue;
        }
        session.printer.note(&format!(
            "Keeping volume {name}, which is external, shared, or has its own name or driver; to remove it: \
             shoal volume rm --node {node} {name}"
        ));
    }
    if !args.force && !defined.is_empty() {
        let backups = volume_backups::overview(client).await.map_err(CliError::cluster)?;
        let rows = defined.iter().map(|copy| row(copy, &backups)).collect();
        let table = render(&LISTING, &Format::choose(&LISTING, None, false), rows)?;
        let subject = format!(" these volumes and all their data:\n{}", table.trim_end());
        confirmation::ask(&session.printer, &confirmation::prune_question(&subject, &[]))?;
    }
    Ok(defined)
}

/// Removes the confirmed volumes, except those of a stack whose removal failed or that was deployed again.
pub async fn remove(
    session: &Session,
    client: &Client,
    volumes: Vec<ClusterVolume>,
    refusals: &mut Refusals,
) -> Result<(), CliError> {
    for copy in volumes {
        let (name, stack) = (copy.name().to_owned(), &copy.stack);
        if existing_name(client, stack).await?.as_ref() == Some(stack) {
            session.printer.note(&format!("Keeping volume {name}, because stack {stack} still exists"));
            continue;
        }
        session.printer.line(&format!("Removing volume {name} on node {}", copy.hostname))?;
        let request = RemoveClusterVolumeRequest { name, node: copy.node_id, force: false };
        refusals.take(client.inventory().remove_cluster_volume(request).await.map_err(CliError::cluster))?;
    }
    Ok(())
}

/// Resolves a stack's name or ID to its name, if it exists.
async fn existing_name(client: &Client, stack: &str) -> Result<Option<String>, CliError> {
    match client.control().get_stack(GetStackRequest { stack: stack.to_owned() }).await {
        Ok(found) => Ok(found.into_inner().spec.map(|spec| spec.name)),
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(CliError::cluster(status)),
    }
}
