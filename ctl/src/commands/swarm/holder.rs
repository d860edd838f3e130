//! `swarm backup holder`, and the restore on that node.

use super::{
    Session,
    backup::{BackupFault, print_restored},
    bucket::{list, wait_for_recovery},
};
use crate::{
    args::swarm::backup::HolderCommand,
    client::Client,
    commands::volume_backups::holder::{request, set},
    error::CliError,
    output::times,
};
use proto::wire::{RestoreFromBucketRequest, RestoreOptions, StateHolder};

/// Runs a subcommand.
pub async fn run(session: &Session, command: HolderCommand) -> Result<(), CliError> {
    let client = session.client().await?;
    match command {
        HolderCommand::Set(args) => {
            Ok(session.printer.line(&set(session, &client, args.node).await?.hostname)?)
        }
        HolderCommand::Rm => {
            let former = current(&client).await?;
            request(&client, String::new()).await?;
            Ok(session.printer.line(&former.hostname)?)
        }
        HolderCommand::Show => {
            let StateHolder { hostname, copied_at, error, .. } = current(&client).await?;
            let copied = copied_at.map_or_else(|| "never".to_owned(), times::go_text);
            let error = if error.is_empty() { error } else { format!("\nError: {error}") };
            Ok(session.printer.line(&format!("Node: {hostname}\nCluster state copied: {copied}{error}"))?)
        }
    }
}

/// Runs `swarm backup restore` without a file.
pub(super) async fn take_over(session: &Session, options: RestoreOptions) -> Result<(), CliError> {
    let client = session.client().await?;
    let request = RestoreFromBucketRequest { options: Some(options), ..Default::default() };
    let restored =
        client.node_backups().restore_from_bucket(request).await.map_err(CliError::node)?.into_inner();
    session
        .printer
        .line(&format!("Restored the cluster state of {}.", times::go_text(restored.created_at)))?;
    let summary = "The lost manager was removed, and this node is the only manager.\n\n".to_owned();
    print_restored(session, &client, summary).await?;
    wait_for_recovery(session, &client, restored.warnings).await
}

async fn current(client: &Client) -> Result<StateHolder, CliError> {
    Ok(list(client).await.map_err(CliError::cluster)?.state_holder.ok_or(BackupFault::NoHolder)?)
}
