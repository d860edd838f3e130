//! `stack snapshot`, `stack snapshots`, `stack restore`, and the snapshot before a deployment.

use super::{Session, release};
use crate::{
    args::stack_backups::{RestoreArgs, SnapshotArgs, SnapshotsArgs},
    client::Client,
    commands::{cluster_support, project_delivery, volume_backups::operation::Operations},
    error::CliError,
    output::{listing, quote, releases, stack_snapshots},
};
use docker_core::words;
use futures::{FutureExt, StreamExt};
use proto::wire::{
    GetStackRequest, ListVolumeBackupsRequest, Release, StartStackOperationRequest,
    StartVolumeOperationResponse, VolumeOperation,
    start_stack_operation_request::{Kind, Restore, Snapshot},
};
use tonic::{Code, Status};

/// Takes a snapshot, and prints its ID.
pub async fn snapshot(session: &Session, args: SnapshotArgs) -> Result<(), CliError> {
    let mut operations = connect(session).await?;
    let started = start(&operations.client, &args.stack, Kind::Snapshot(Snapshot {}), args.partial)
        .await
        .map_err(CliError::cluster)?;
    Ok(session.printer.line(&operations.finish(started).await?.snapshot)?)
}

/// Takes the snapshot of `stack deploy --snapshot`. Returns its ID, which is empty if the stack has no data yet.
pub async fn before_deployment(session: &Session, stack: &str) -> Result<String, CliError> {
    let mut operations = connect(session).await?;
    let id = match start(&operations.client, stack, Kind::Snapshot(Snapshot {}), false).await {
        Err(status) if status.code() == Code::NotFound => String::new(),
        started => operations.finish(started.map_err(CliError::cluster)?).await?.snapshot,
    };
    if operations.interrupts.recv().now_or_never().is_some() {
        return Err(CliError::Canceled("the deployment was canceled before it changed anything".to_owned()));
    }
    session.printer.note(&match id.as_str() {
        "" => format!("Stack {stack} has no volume to take a snapshot of"),
        id => format!("Took snapshot {id} of stack {stack}"),
    });
    Ok(id)
}

/// Prints the outcome of the automatic snapshot before a release. `status` also reports a failure, so one of this query is ignored.
pub async fn report_automatic(
    session: &Session,
    client: &Client,
    stack: &str,
    release: &Release,
    is_quiet: bool,
) {
    let request = ListVolumeBackupsRequest { stack: stack.to_owned(), ..Default::default() };
    let Release { number, snapshot, .. } = release;
    let listed = match client.volume_backups().list_volume_backups(request).await {
        Ok(listed) => listed,
        Err(status) => {
            let cause = status.message();
            return session
                .printer
                .warning(&format!("cannot check the snapshot before release {number}: {cause}"));
        }
    };
    match listed.get_ref().operations.iter().find(|it| it.kind == "snapshot" && it.snapshot == *snapshot) {
        Some(failed) if !failed.error.is_empty() => {
            session.printer.warning(&format!("the snapshot before release {number} failed: {}", failed.error))
        }
        Some(it) if !is_quiet && !it.is_finished => {
            session
                .printer
                .note(&format!("Snapshot {snapshot} from before release {number} is still being stored"));
        }
        Some(_) if !is_quiet => {
            session.printer.note(&format!("Snapshot {snapshot} has the data from before release {number}"))
        }
        _ => {}
    }
}

/// Prints the command that returns the data to where a rollback returns the services. It is advisory, so a failure is ignored.
pub async fn suggest_restore(session: &Session, client: &Client, stack: &str, rollback: &Release) {
    let all = release::list(client, stack).await.unwrap_or_default();
    releases::restore_hint(stack, rollback, &all).inspect(|hint| session.printer.note(hint));
}

/// Lists the snapshots of a stack, the newest first.
pub async fn list(session: &Session, args: SnapshotsArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let request = ListVolumeBackupsRequest { stack: args.stack.clone(), ..Default::default() };
    let listed =
        client.volume_backups().list_volume_backups(request).await.map_err(CliError::cluster)?.into_inner();
    // Snapshots outlive their stack.
    if listed.volumes.is_empty() {
        client.control().get_stack(GetStackRequest { stack: args.stack }).await.map_err(CliError::cluster)?;
    }
    let format = listing::Format::choose(&stack_snapshots::LISTING, args.format.as_deref(), args.quiet);
    Ok(session.printer.data(listing::render(
        &stack_snapshots::LISTING,
        &format,
        stack_snapshots::rows(&listed),
    )?)?)
}

/// Restores the volumes of a stack, waits for their services, and prints their names.
pub async fn restore(session: &Session, args: RestoreArgs) -> Result<(), CliError> {
    let RestoreArgs { snapshot, at, from, undo, dry_run, partial, stack } = args;
    let is_clone = from.is_some();
    let restore =
        Restore { snapshot: snapshot.unwrap_or_default(), at, from_stack: from.unwrap_or_default(), undo };
    let mut operations = connect(session).await?;
    if dry_run {
        cluster_support::require_current(&operations.client, "--dry-run").await?;
        let request = StartStackOperationRequest {
            stack,
            kind: Some(Kind::Restore(restore)),
            is_partial: partial,
            dry_run,
        };
        let planned = operations.client.volume_backups().start_stack_operation(request).await;
        let StartVolumeOperationResponse { operation, warnings } =
            planned.map_err(CliError::cluster)?.into_inner();
        warnings.iter().for_each(|warning| session.printer.warning(warning));
        let lines = words::restore_plan(&operation.unwrap_or_default());
        return Ok(lines.iter().try_for_each(|line| session.printer.line(&quote::one_line(line)))?);
    }
    let started = start(&operations.client, &stack, Kind::Restore(restore), partial)
        .await
        .map_err(CliError::cluster)?;
    let restored = operations.finish(started).await?;
    session
        .printer
        .note(&format!("Restored the volumes of stack {} on {}", restored.stack, restored.hostname));
    if is_clone {
        await_steps(session, &operations.client, &restored).await?;
    }
    operations.await_services(&restored).await?;
    project_delivery::verify_matching(session, |spec| restored.services.contains(&spec.name)).await?;
    Ok(restored.volumes.iter().try_for_each(|name| session.printer.line(name))?)
}

/// Waits for the release that runs the stack's steps on cloned data, if there is one.
async fn await_steps(session: &Session, client: &Client, cloned: &VolumeOperation) -> Result<(), CliError> {
    let stack = &cloned.stack;
    let mut latest = release::list(client, stack)
        .await
        .map_err(CliError::cluster)?
        .pop()
        .filter(|it| it.created_at >= cloned.started_at);
    let mut updates = release::updates(session, client.clone(), stack, latest.clone());
    while let Some(update) = updates.next().await {
        latest = Some(update?.1);
    }
    match latest.and_then(|it| it.failure) {
        Some(failure) => Err(CliError::cluster(Status::aborted(format!(
            "the data was cloned, but {} failed on it: {}; see 'shoal service logs {0}'",
            failure.service, failure.reason
        )))),
        None => Ok(()),
    }
}

async fn connect(session: &Session) -> Result<Operations<'_>, CliError> {
    let operations = Operations::connect(session).await?;
    Ok(operations)
}

async fn start(
    client: &Client,
    stack: &str,
    kind: Kind,
    is_partial: bool,
) -> Result<StartVolumeOperationResponse, Status> {
    let request =
        StartStackOperationRequest { stack: stack.to_owned(), kind: Some(kind), is_partial, dry_run: false };
    Ok(client.volume_backups().start_stack_operation(request).await?.into_inner())
}
