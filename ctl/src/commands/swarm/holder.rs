//! `swarm backup holder`, and the restore on that node.

use super::{
    Session,
    backup::{BackupFault, print_restored},
    bucket::{list, wait_for_recovery},
};
use crate::{
    args::swarm::backup::HolderCommand, client::Client, commands::retry::until_over, error::CliError,
    output::times,
};
use proto::wire::{RestoreFromBucketRequest, RestoreOptions, SetStateHolderRequest, StateHolder};

/// Runs a subcommand.
pub async fn run(session: &Session, command: HolderCommand) -> Result<(), CliError> {
    let client = session.client().await?;
    match command {
        HolderCommand::Set(args) => {
            Ok(session.printer.line(&set(session, &client, args.node).await?.hostname)?)
        }
        HolderCommand::Rm => {
            let former = current(&client).await?;
            request(session, &client, String::new()).await?;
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

/// Makes a worker the holder, and waits for its first copy.
pub async fn set(session: &Session, client: &Client, node: String) -> Result<StateHolder, CliError> {
    request(session, client, node).await?;
    let holder = until_over(session, &mut client.clone(), async |client: &Client| {
        let holder = list(client).await?.state_holder;
        Ok(holder.as_ref().is_none_or(|it| it.copied_at.is_some() || !it.error.is_empty()).then_some(holder))
    })
    .await?;
    match holder.ok_or(BackupFault::NoHolder)? {
        holder if holder.error.is_empty() => Ok(holder),
        holder => Err(BackupFault::NotHeld(holder.error).into()),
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
    restored.warnings.iter().for_each(|warning| session.printer.warning(warning));
    wait_for_recovery(session, &client).await
}

async fn request(session: &Session, client: &Client, node: String) -> Result<(), CliError> {
    let response = client.volume_backups().set_state_holder(SetStateHolderRequest { node }).await;
    response.map_err(CliError::cluster)?.get_ref().warnings.iter().for_each(|it| session.printer.warning(it));
    Ok(())
}

async fn current(client: &Client) -> Result<StateHolder, CliError> {
    Ok(list(client).await.map_err(CliError::cluster)?.state_holder.ok_or(BackupFault::NoHolder)?)
}
