//! `volume snapshot`.

use super::operation::Operations;
use crate::{
    args::volume_backups::{CreateArgs, LsArgs, RmArgs, SnapshotCommand, SnapshotVolume},
    commands::Session,
    error::CliError,
    output::{
        listing,
        volume_snapshots::{LISTING, rows},
    },
};
use proto::{
    model::{BackupMode, Problems},
    wire::{
        self, ListVolumeBackupsRequest, VolumeOperation,
        start_volume_operation_request::{Kind, Remove, Snapshot, Verify},
    },
};

/// Runs a subcommand.
pub async fn run(session: &Session, command: SnapshotCommand) -> Result<(), CliError> {
    let result = match command {
        SnapshotCommand::Ls(args) => return ls(session, args).await,
        SnapshotCommand::Create(CreateArgs { mode, volume }) => {
            let mode = mode.as_deref().map(str::parse::<BackupMode>).transpose();
            let mode = mode
                .map_err(|error| Problems::one("--mode", error))?
                .map(wire::BackupMode::from)
                .map(i32::from);
            operate(session, &volume, Kind::Snapshot(Snapshot { mode })).await?.snapshot
        }
        SnapshotCommand::Rm(RmArgs { all, volume, snapshots }) => {
            let removed = if all { volume.name.clone() } else { snapshots.join("\n") };
            operate(session, &volume, Kind::Remove(Remove { snapshots, all })).await?;
            removed
        }
        SnapshotCommand::Verify(volume) => {
            operate(session, &volume, Kind::Verify(Verify {})).await?;
            volume.name
        }
    };
    Ok(session.printer.line(&result)?)
}

async fn ls(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let request = ListVolumeBackupsRequest {
        volume: args.name.unwrap_or_default(),
        all_snapshots: true,
        ..Default::default()
    };
    let mut backups = session.client().await?.volume_backups();
    let listed = backups.list_volume_backups(request).await.map_err(CliError::cluster)?.into_inner();
    let format = listing::Format::choose(&LISTING, args.format.as_deref(), args.quiet);
    Ok(session.printer.data(listing::render(&LISTING, &format, rows(&listed))?)?)
}

async fn operate(
    session: &Session,
    volume: &SnapshotVolume,
    kind: Kind,
) -> Result<VolumeOperation, CliError> {
    Operations::connect(session).await?.run(&volume.name, volume.node.clone(), kind).await
}
