//! `volume restore`.

use super::operation::Operations;
use crate::{
    args::{volume::UndeleteArgs, volume_backups::RestoreArgs},
    commands::{
        Session,
        image::{SaveError, save::check_output},
        project_delivery,
        volume_transfer::OutputFile,
    },
    error::CliError,
    output::volume_operations::snapshot_with_age,
};
use proto::wire::{
    VolumeSnapshotSelector,
    start_volume_operation_request::{Kind, Restore, Undelete},
};
use std::{
    io::{self, Write},
    path::Path,
};

/// Restores a snapshot into a volume and prints its name, or writes the snapshot to a file.
pub async fn run(session: &Session, args: RestoreArgs) -> Result<(), CliError> {
    let snapshot = args.snapshot.unwrap_or_default();
    if let Some(path) = args.output.as_deref() {
        let selector =
            VolumeSnapshotSelector { volume: args.name, node: args.from.unwrap_or_default(), snapshot };
        return download(session, selector, (path != Path::new("-")).then_some(path)).await;
    }
    let new_name = args.new_name.clone().unwrap_or_default();
    let (to_node, stack) = (args.node.unwrap_or_default(), args.stack.unwrap_or_default());
    let restore =
        Restore { snapshot, new_name, to_node, stack, undo: args.undo, may_leave_node: args.any_node };
    let mut operations = Operations::connect(session).await?;
    let restored = operations.run(&args.name, args.from, Kind::Restore(restore)).await?;
    let restored_data =
        if args.undo { "the replaced data".to_owned() } else { format!("snapshot {}", restored.snapshot) };
    session.printer.note(&format!("Restored {restored_data} on node {}", restored.hostname));
    if args.new_name.is_none() {
        operations.await_services(&restored).await?;
        project_delivery::verify_matching(session, |spec| restored.services.contains(&spec.name)).await?;
    }
    Ok(session.printer.line(&args.new_name.unwrap_or(args.name))?)
}

/// Restores retired copies in turn, and prints the names of their volumes.
pub async fn undelete(session: &Session, args: UndeleteArgs) -> Result<(), CliError> {
    let mut operations = Operations::connect(session).await?;
    for name in &args.names {
        let restored = operations.run(name, args.node.clone(), Kind::Undelete(Undelete {})).await?;
        operations.await_services(&restored).await?;
        session.printer.line(&restored.volumes.join(", "))?;
    }
    Ok(())
}

/// Writes a snapshot to stdout, or to a file that is replaced only on success.
async fn download(
    session: &Session,
    selector: VolumeSnapshotSelector,
    path: Option<&Path>,
) -> Result<(), CliError> {
    check_output(path)?;
    let failed = |source: io::Error| {
        CliError::from(SaveError::Write {
            path: path.unwrap_or(Path::new("standard output")).to_owned(),
            source,
        })
    };
    let mut backups = session.client().await?.volume_backups();
    let mut chunks = backups.read_volume_snapshot(selector).await.map_err(CliError::cluster)?.into_inner();
    let mut output = path.map(OutputFile::create).transpose().map_err(failed)?;
    let is_temporary = output.as_ref().is_some_and(OutputFile::is_temporary);
    let receive = async {
        while let Some(chunk) = chunks.message().await.map_err(CliError::cluster)? {
            if !chunk.snapshot.is_empty() {
                session.printer.note(&format!(
                    "Downloading {}",
                    snapshot_with_age(&chunk.snapshot, chunk.snapshot_created_at)
                ));
            }
            chunk.warnings.iter().for_each(|warning| session.printer.warning(warning));
            match &mut output {
                Some(output) => output.file.write_all(&chunk.data).map_err(failed)?,
                None => session.printer.data(&chunk.data).map_err(|error| failed(error.0))?,
            }
        }
        Ok::<(), CliError>(())
    };
    tokio::select! {
        received = receive => received?,
        // Returning removes the temporary file.
        Ok(()) = tokio::signal::ctrl_c(), if is_temporary => return Err(failed(io::ErrorKind::Interrupted.into())),
    }
    output.map_or(Ok(()), OutputFile::commit).map_err(failed)
}
