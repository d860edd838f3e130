//! The `shoal volume` commands that go through the managers, for the volumes of any node.

use super::{Session, inspection, replication, several::Refusals, volume::FILTERS, volume_backups};
use crate::{
    args::volume::{AdoptArgs, LsArgs, RmArgs, VolumeInspectArgs},
    client::Client,
    error::CliError,
    output::{
        cluster_volumes::{
            Inspected, LISTING, REPLICATED_LISTING, RETIRED_LISTING, notes, replication_notes,
            replication_of, row,
        },
        listing,
    },
    parse::filters,
};
use docker_core::volume::matches;
use proto::{
    model::retired::is_retired,
    wire::{
        AdoptVolumeRequest, ListClusterVolumesRequest, ListClusterVolumesResponse, LocalVolume,
        RemoveClusterVolumeRequest,
    },
};

/// Lists the volumes of all nodes.
pub async fn ls(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, FILTERS, |_, _| {})?;
    let request = ListClusterVolumesRequest { sizes: !args.list.quiet, ..Default::default() };
    let client = session.client().await?;
    let mut copies = list(session, &client, request).await?.volumes;
    let backups = volume_backups::overview(&client).await.map_err(CliError::cluster)?;
    copies.retain(|copy| is_retired(copy.name()) == args.retired);
    copies.retain(|copy| {
        let volume = copy.volume.clone().unwrap_or_default();
        let mut users = copy.services.clone();
        users.extend((volume.containers > 0).then(|| "containers".to_owned()));
        let (name, driver, labels) = (volume.name, volume.driver, volume.labels);
        matches(&LocalVolume { name, driver, labels, users, ..Default::default() }, &filters)
    });
    let replicated = replication::list(&client).await.map_err(CliError::cluster)?;
    let is_any_replicated = copies.iter().any(|copy| replication_of(copy, &replicated.volumes).is_some());
    let columns = match (args.retired, is_any_replicated) {
        (true, _) => &RETIRED_LISTING,
        (false, true) => &REPLICATED_LISTING,
        (false, false) => &LISTING,
    };
    let format = listing::Format::choose(columns, args.list.format.as_deref(), args.list.quiet);
    let rows = copies.iter().map(|copy| row(copy, &backups, &replicated.volumes)).collect();
    session.printer.data(listing::render(columns, &format, rows)?)?;
    if format.is_table() {
        notes(&copies, &backups).iter().for_each(|note| session.printer.note(note));
        replication_notes(&copies, &replicated).iter().for_each(|note| session.printer.note(note));
    }
    Ok(())
}

/// Describes one copy of each volume.
pub async fn inspect(session: &Session, args: VolumeInspectArgs) -> Result<(), CliError> {
    let request = ListClusterVolumesRequest { sizes: true, node: args.node.unwrap_or_default() };
    let client = session.client().await?;
    let listed = list(session, &client, request).await?;
    let replicated = replication::list(&client).await.map_err(CliError::cluster)?.volumes;
    let (mut found, mut refusals) = (Vec::new(), Refusals::default());
    for name in &args.names {
        let inspected = listed.only_copy(name).map(|copy| Inspected::new(copy, &replicated));
        found.extend(refusals.take(inspected.map_err(CliError::cluster))?);
    }
    inspection::print(session, &found, args.format.as_deref())?;
    refusals.finish()
}

/// Removes one copy of each volume.
pub async fn rm(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let (node, mut refusals) = (args.node.unwrap_or_default(), Refusals::default());
    for name in args.names {
        let request =
            RemoveClusterVolumeRequest { name: name.clone(), node: node.clone(), force: args.force };
        let response = client.inventory().remove_cluster_volume(request).await;
        if refusals.take(response.map_err(CliError::cluster))?.is_some() {
            session.printer.line(&name)?;
        }
    }
    refusals.finish()
}

/// Selects the copy that services use.
pub async fn adopt(session: &Session, args: AdoptArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let stack = args.stack.map(|stack| stack.to_string()).unwrap_or_default();
    let request = AdoptVolumeRequest { name: args.name.clone(), node: args.node, stack };
    client.inventory().adopt_volume(request).await.map_err(CliError::cluster)?;
    Ok(session.printer.line(&args.name)?)
}

/// Fetches volumes, and warns about the nodes that did not respond.
pub async fn list(
    session: &Session,
    client: &Client,
    request: ListClusterVolumesRequest,
) -> Result<ListClusterVolumesResponse, CliError> {
    let listed =
        client.inventory().list_cluster_volumes(request).await.map_err(CliError::cluster)?.into_inner();
    for failure in &listed.failures {
        let (node, error) = (&failure.hostname, &failure.error);
        session.printer.warning(&format!("only the recorded volumes of node {node} are known: {error}"));
    }
    Ok(listed)
}
