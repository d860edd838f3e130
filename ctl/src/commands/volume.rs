//! `shoal volume`.

use super::{Session, confirmation, inspection, several::Refusals};
use crate::{
    args::volume::{CreateArgs, LsArgs, PruneArgs, RmArgs, VolumeCommand, VolumeInspectArgs},
    error::CliError,
    output::{listing, sizes, volumes},
    parse::{filters, pairs},
};
use docker_core::volume::{InspectedVolume, is_anonymous, matches, unused};
use proto::{
    model::Problems,
    wire::{CreateVolumeRequest, ListVolumesRequest, LocalVolume, RemoveVolumeRequest},
};
use tonic::{Code, Status};

/// The keys that `--filter` accepts.
pub const FILTERS: &[&str] = &["dangling", "driver", "label", "name"];
const PRUNE_FILTERS: &[&str] = &["label", "label!"];

/// Carries a command out.
pub async fn run(session: &Session, command: VolumeCommand) -> Result<(), CliError> {
    match command {
        VolumeCommand::Ls(args) => ls(session, args).await,
        VolumeCommand::Inspect(args) => inspect(session, args).await,
        VolumeCommand::Create(args) => create(session, args).await,
        VolumeCommand::Rm(args) => rm(session, args).await,
        VolumeCommand::Prune(args) => prune(session, args).await,
    }
}

async fn all(session: &Session) -> Result<Vec<LocalVolume>, CliError> {
    let mut node = session.client().await?.node();
    Ok(node.list_volumes(ListVolumesRequest {}).await.map_err(CliError::node)?.into_inner().volumes)
}

async fn ls(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, FILTERS, |_, _| {})?;
    let mut found = all(session).await?;
    found.retain(|volume| matches(volume, &filters));
    let format = listing::Format::choose(&volumes::LISTING, args.list.format.as_deref(), args.list.quiet);
    Ok(session.printer.data(listing::render(&volumes::LISTING, &format, volumes::rows(&found))?)?)
}

async fn inspect(session: &Session, args: VolumeInspectArgs) -> Result<(), CliError> {
    let all = all(session).await?;
    let mut refusals = Refusals::default();
    let mut found = Vec::new();
    for name in args.names {
        let volume = all.iter().find(|volume| volume.name == name).cloned();
        let missing = || CliError::node(Status::not_found(format!("no such volume on this node: {name}")));
        found.extend(refusals.take(volume.ok_or_else(missing))?.map(InspectedVolume::from));
    }
    inspection::print(session, &found, args.format.as_deref())?;
    refusals.finish()
}

async fn create(session: &Session, args: CreateArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let labels = problems.take_all("--label", args.labels.iter().map(|text| pairs::label(text)));
    let options = problems.take_all("--opt", args.options.iter().map(|text| pairs::label(text)));
    let request = CreateVolumeRequest {
        name: args.name,
        labels: labels.into_iter().collect(),
        driver_options: options.into_iter().collect(),
        driver: args.driver,
    };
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

async fn prune(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.filters, PRUNE_FILTERS, |_, _| {})?;
    let (found, spared): (Vec<_>, Vec<_>) =
        unused(all(session).await?, &filters).partition(|volume| args.all || is_anonymous(volume));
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
    let mut node = session.client().await?.node();
    let mut refusals = Refusals::default();
    let mut freed_bytes = 0;
    for LocalVolume { name, .. } in found {
        match node.remove_volume(RemoveVolumeRequest { name: name.clone(), force: false }).await {
            // Someone else was faster.
            Err(status) if status.code() == Code::NotFound => {}
            answer => {
                if let Some(removed) = refusals.take(answer.map_err(CliError::node))? {
                    freed_bytes += removed.into_inner().freed_bytes;
                    session.printer.line(&name)?;
                }
            }
        }
    }
    session.printer.line(&format!("Total reclaimed space: {}", sizes::decimal(freed_bytes)))?;
    refusals.finish()
}
