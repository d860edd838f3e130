//! The volumes and snapshots of `stack rm --volumes`.

use super::Session;
use crate::{
    args::stack::RmArgs,
    client::Client,
    commands::{
        cluster_volumes, confirmation, retry,
        several::Refusals,
        volume_backups::{self, operation::Operations},
    },
    error::CliError,
    output::{
        cluster_volumes::{LISTING, row},
        listing::{Format, render},
        quote,
    },
};
use proto::{
    model::{Problems, host_path::is_host_path, retired::is_retired},
    wire::{
        ClusterVolume, GetStackRequest, ListClusterVolumesRequest, RemoveClusterVolumeRequest,
        VolumeBackupStatus,
        start_volume_operation_request::{Kind, Remove},
    },
};
use tonic::Code;

/// The data that is removed with stacks.
#[derive(Default)]
pub struct StackData {
    volumes: Vec<ClusterVolume>,
    /// The volumes whose snapshots are removed, including those that are already gone.
    backups: Vec<VolumeBackupStatus>,
}

impl StackData {
    /// Returns whether a stack has any.
    pub fn has(&self, stack: &str) -> bool {
        self.volumes.iter().any(|it| it.stack == stack) || self.backups.iter().any(|it| it.stack == stack)
    }
}

/// Returns the data that goes with the stacks, once the user has agreed to lose it.
pub async fn confirm(session: &Session, client: &Client, args: &RmArgs) -> Result<StackData, CliError> {
    let mut problems = Problems::default();
    if args.detach {
        problems.add("--detach", "--volumes must wait for the tasks to stop: omit one of the two options");
    }
    problems.finish(())?;
    let mut stacks = Vec::new();
    for stack in &args.stacks {
        stacks.push(existing_name(client, stack).await?.unwrap_or_else(|| stack.clone()));
    }
    if !args.force {
        confirm_previews(session, client, &stacks).await?;
    }
    let request = ListClusterVolumesRequest { sizes: !args.force, ..Default::default() };
    let listed = cluster_volumes::list(session, client, request).await?.volumes.into_iter();
    let owned = listed.filter(|copy| stacks.contains(&copy.stack) && !is_retired(copy.name()));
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
    let overview = volume_backups::overview(client).await.map_err(CliError::cluster)?;
    let mut backups = overview.volumes.clone();
    backups.retain(|it| {
        let is_defined = defined.iter().any(|copy| copy.name() == it.name && copy.node_id == it.node_id);
        let was_defined = it.is_removed && it.name.starts_with(&format!("{}_", it.stack));
        stacks.contains(&it.stack)
            && (is_defined || was_defined)
            && (args.snapshots || !it.repository.is_empty())
    });
    let names = Vec::from_iter(backups.iter().map(|it| it.name.as_str())).join(", ");
    if !args.snapshots && !backups.is_empty() {
        session.printer.note(&format!("Keeping the snapshots of {names}; to remove them, add --snapshots"));
        backups.clear();
    }
    if !(args.force || defined.is_empty() && backups.is_empty()) {
        let rows = defined.iter().map(|copy| row(copy, &overview, &[])).collect();
        let table = render(&LISTING, &Format::choose(&LISTING, None, false), rows)?;
        let snapshots = if backups.is_empty() { String::new() } else { format!("all snapshots of {names}") };
        let subject = match (defined.is_empty(), backups.is_empty()) {
            (true, _) => format!(" {snapshots}."),
            (false, true) => format!(" these volumes and all their data:\n{}", table.trim_end()),
            (false, false) => {
                format!(" {snapshots}, and these volumes and all their data:\n{}", table.trim_end())
            }
        };
        confirmation::ask(&session.printer, &confirmation::prune_question(&subject, &[]))?;
    }
    Ok(StackData { volumes: defined, backups })
}

/// Asks before the removal of templates, whose previews the leader then removes.
async fn confirm_previews(session: &Session, client: &Client, stacks: &[String]) -> Result<(), CliError> {
    let sources = health::stack_sources(client.channel()).await.map_err(CliError::cluster)?;
    let templates =
        sources.iter().filter(|it| stacks.contains(&it.stack)).filter_map(|it| it.template.as_ref());
    let previews = Vec::from_iter(templates.flat_map(|it| &it.previews).map(|it| it.stack.as_str()));
    if previews.is_empty() {
        return Ok(());
    }
    let subject = format!(" these previews with their volumes and snapshots: {}.", previews.join(", "));
    confirmation::ask(&session.printer, &confirmation::prune_question(&subject, &[]))
}

/// Removes the confirmed data, except that of a stack whose removal failed or that was deployed again.
pub async fn remove(
    session: &Session,
    client: &Client,
    data: StackData,
    refusals: &mut Refusals,
) -> Result<(), CliError> {
    remove_volumes(session, client, data.volumes, refusals).await?;
    if data.backups.is_empty() {
        return Ok(());
    }
    let mut operations = Operations::connect(session).await?;
    // The snapshots of a volume that has stayed are still needed.
    for volume in volume_backups::overview(client).await.map_err(CliError::cluster)?.volumes {
        let is_confirmed = data.backups.iter().any(|it| it.name == volume.name && it.stack == volume.stack);
        if is_confirmed
            && volume.is_removed
            && existing_name(client, &volume.stack).await?.as_ref() != Some(&volume.stack)
        {
            session.printer.line(&format!("Removing the snapshots of volume {}", volume.name))?;
            let all = Kind::Remove(Remove { snapshots: Vec::new(), all: true });
            refusals.take(operations.run(&volume.name, Some(volume.node_id), all).await)?;
        }
    }
    Ok(())
}

async fn remove_volumes(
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
        // A running snapshot would make the removal fail. It ends by itself, since the tasks have stopped.
        let mut is_announced = false;
        retry::until_over(session, &mut client.clone(), async |client: &Client| {
            let mut operations = volume_backups::overview(client).await?.operations.into_iter();
            let is_busy =
                operations.any(|it| !it.is_finished && it.kind == "snapshot" && it.volumes.contains(&name));
            if is_busy && !std::mem::replace(&mut is_announced, true) {
                session.printer.note(&format!("Waiting for the running snapshot of volume {name}"));
            }
            Ok((!is_busy).then_some(()))
        })
        .await?;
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
