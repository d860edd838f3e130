//! `shoal volume`.

use super::{
    Session, cluster_volumes, confirmation, inspection,
    several::Refusals,
    volume_backups::{operation::Operations, policy, restore, snapshot},
    volume_transfer,
};
use crate::{
    args::{
        volume::{CreateArgs, LsArgs, PruneArgs, RmArgs, VolumeCommand, VolumeInspectArgs},
        volume_backups::MoveArgs,
    },
    client::Client,
    error::CliError,
    output::{listing, sizes, volumes},
    parse::{filters, pairs},
};
use docker_core::volume::{InspectedVolume, is_anonymous, is_pruned_by, matches};
use proto::{
    model::{Problems, mount_options::ANONYMOUS_LABEL, retired::is_retired},
    wire::{
        CreateVolumeRequest, GetClusterRequest, ListVolumesRequest, LocalVolume, PruneVolumesRequest,
        RemoveVolumeRequest,
    },
};
use std::io;
use tonic::{Code, Status};

/// The keys that `--filter` accepts.
pub const FILTERS: &[&str] = &["dangling", "driver", "label", "name"];
const PRUNE_FILTERS: &[&str] = &["label", "label!"];

/// Runs a command on the connected node or, with a context, `--cluster` or `--node`, through the managers.
pub async fn run(session: &Session, command: VolumeCommand) -> Result<(), CliError> {
    let is_context = session.host.is_cluster();
    match command {
        VolumeCommand::Undelete(args) => Box::pin(restore::undelete(session, args)).await,
        VolumeCommand::Ls(args) if is_context || args.cluster => cluster_volumes::ls(session, args).await,
        VolumeCommand::Inspect(args) if is_context || args.node.is_some() => {
            cluster_volumes::inspect(session, args).await
        }
        VolumeCommand::Rm(args) if is_context || args.node.is_some() => {
            cluster_volumes::rm(session, args).await
        }
        VolumeCommand::Adopt(args) => cluster_volumes::adopt(session, args).await,
        VolumeCommand::Ls(args) if args.retired && is_manager(session).await? => {
            cluster_volumes::ls(session, args).await
        }
        VolumeCommand::Ls(args) => ls(session, args).await,
        VolumeCommand::Inspect(args) => inspect(session, args).await,
        VolumeCommand::Create(args) => create(session, args).await,
        VolumeCommand::Rm(args) => rm(session, args).await,
        VolumeCommand::Prune(args) => prune(session, args).await,
        VolumeCommand::Export(args) => volume_transfer::export(session, args).await,
        VolumeCommand::Import(args) => volume_transfer::import(session, args).await,
        VolumeCommand::Update(args) => policy::update(session, args).await,
        VolumeCommand::Snapshot(command) => Box::pin(snapshot::run(session, command)).await,
        VolumeCommand::Restore(args) => Box::pin(restore::run(session, args)).await,
        VolumeCommand::Move(args) => Box::pin(relocate(session, args)).await,
    }
}

async fn is_manager(session: &Session) -> Result<bool, CliError> {
    Ok(session.client().await?.control().get_cluster(GetClusterRequest {}).await.is_ok())
}

/// Lists the volumes of this node.
pub(super) async fn all(client: &Client) -> Result<Vec<LocalVolume>, CliError> {
    Ok(client.node().list_volumes(ListVolumesRequest {}).await.map_err(CliError::node)?.into_inner().volumes)
}

/// Describes the volume with this name.
pub(super) fn find(volumes: &[LocalVolume], name: &str) -> Result<InspectedVolume, CliError> {
    let missing = || CliError::node(Status::not_found(format!("no such volume on this node: {name}")));
    volumes.iter().find(|volume| volume.name == name).cloned().map(InspectedVolume::from).ok_or_else(missing)
}

async fn ls(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, FILTERS, |_, _| {})?;
    let mut found = all(&session.client().await?).await?;
    found.retain(|volume| is_retired(&volume.name) == args.retired && matches(volume, &filters));
    let format = listing::Format::choose(&volumes::LISTING, args.list.format.as_deref(), args.list.quiet);
    Ok(session.printer.data(listing::render(&volumes::LISTING, &format, volumes::rows(&found))?)?)
}

async fn inspect(session: &Session, args: VolumeInspectArgs) -> Result<(), CliError> {
    let all = all(&session.client().await?).await?;
    let mut refusals = Refusals::default();
    let mut found = Vec::new();
    for name in &args.names {
        found.extend(refusals.take(find(&all, name))?);
    }
    inspection::print(session, &found, args.format.as_deref())?;
    refusals.finish()
}

async fn create(session: &Session, args: CreateArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let labels = problems.take_all("--label", args.labels.iter().map(|text| pairs::label(text)));
    let options = problems.take_all("--opt", args.options.iter().map(|text| pairs::label(text)));
    let mut request = CreateVolumeRequest {
        name: args.name.unwrap_or_default(),
        labels: labels.into_iter().collect(),
        driver_options: options.into_iter().collect(),
        driver: args.driver,
    };
    if request.name.is_empty() {
        request.name = docker_core::names::random_id()
            .map_err(|error| CliError::Program(io::Error::other(error.to_string())))?;
        request.labels.insert(ANONYMOUS_LABEL.to_owned(), String::new());
    }
    let request = problems.finish(request)?;
    let mut node = session.client().await?.node();
    let made = node.create_volume(request).await.map_err(CliError::node)?.into_inner();
    Ok(session.printer.line(&made.name)?)
}

async fn rm(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let mut node = session.client().await?.node();
    let mut refusals = Refusals::default();
    for name in args.names {
        let request = RemoveVolumeRequest { name: name.clone(), force: args.force };
        if refusals.take(node.remove_volume(request).await.map_err(CliError::node))?.is_some() {
            session.printer.line(&name)?;
        }
    }
    refusals.finish()
}

async fn relocate(session: &Session, args: MoveArgs) -> Result<(), CliError> {
    Operations::connect(session).await?.relocate(&args.name, args.from, args.node).await?;
    Ok(session.printer.line(&args.name)?)
}

async fn prune(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.filters, PRUNE_FILTERS, |_, _| {})?;
    let client = session.client().await?;
    let selection = PruneVolumesRequest {
        all: true,
        labels: filters.values("label").to_vec(),
        without_labels: filters.values("label!").to_vec(),
    };
    let mut unused = all(&client).await?;
    unused.retain(|volume| is_pruned_by(volume, &selection));
    let (found, spared): (Vec<_>, Vec<_>) =
        unused.into_iter().partition(|volume| args.all || is_anonymous(volume));
    if !spared.is_empty() {
        let names: Vec<&str> = spared.iter().map(|volume| volume.name.as_str()).collect();
        session.printer.note(&format!("named volumes are kept unless --all is set: {}", names.join(", ")));
    }
    if !args.force {
        let names: Vec<&str> = found.iter().map(|volume| volume.name.as_str()).collect();
        let question = format!(
            "WARNING! This will remove these volumes and all their data from this node: {}\n\
             Are you sure you want to continue?",
            if names.is_empty() { "none".to_owned() } else { names.join(", ") }
        );
        confirmation::ask(&session.printer, &question)?;
    }
    let mut refusals = Refusals::default();
    let mut freed_bytes = 0;
    // One by one, so that no volume is removed that the prompt did not name.
    for LocalVolume { name, .. } in found {
        match client.node().remove_volume(RemoveVolumeRequest { name: name.clone(), force: false }).await {
            // It was removed after it was listed.
            Err(status) if status.code() == Code::NotFound => {}
            response => {
                if let Some(removed) = refusals.take(response.map_err(CliError::node))? {
                    freed_bytes += removed.into_inner().freed_bytes;
                    session.printer.line(&name)?;
                }
            }
        }
    }
    session.printer.line(&sizes::reclaimed(freed_bytes))?;
    refusals.finish()
}
