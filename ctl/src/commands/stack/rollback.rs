//! `stack rollback`, and the rollback that follows a failed deployment.

use super::{Session, backups, converge::Wait, release};
use crate::{
    args::{service::WaitArgs, stack::RollbackArgs},
    client::Client,
    commands::{cluster_support, project_delivery, retry::until_over},
    error::CliError,
    output::{deploy_summary::DeployOutcome, releases, stack_changes},
};
use deployment::{convert::NAMESPACE, frontend::Output, pipeline::data_warnings};
use proto::wire::{ListServicesRequest, Release, RollbackStackRequest, StackSpec};
use std::collections::BTreeMap;

/// Restores an earlier release, and waits for it.
pub async fn run(session: &Session, args: RollbackArgs) -> Result<(), CliError> {
    let mut client = session.client().await?;
    let request = RollbackStackRequest {
        stack: args.stack.clone(),
        to: args.to.unwrap_or(0),
        message: args.message.unwrap_or_default(),
        force: args.force,
        dry_run: args.dry_run,
    };
    if args.dry_run {
        return preview(session, &client, request).await;
    }
    let mark_unknown = |error| release::mark_unknown(error, &args.stack, None);
    let applied = client
        .control()
        .rollback_stack(request)
        .await
        .map_err(CliError::cluster)
        .map_err(mark_unknown)?
        .into_inner();
    for line in stack_changes::done(&applied.changes) {
        session.printer.line(&line)?;
    }
    data_warnings(&applied).for_each(|warning| session.notify(warning));
    let spec = applied.stack.and_then(|stack| stack.spec).unwrap_or_default();
    match applied.release {
        Some(rollback) => {
            follow(session, &mut client, &spec, rollback, &args.wait).await.map(drop).map_err(mark_unknown)
        }
        None => {
            session.printer.note(&format!("stack {} already runs that release", spec.name));
            verify_delivery(session, &spec).await
        }
    }
}

async fn preview(session: &Session, client: &Client, request: RollbackStackRequest) -> Result<(), CliError> {
    cluster_support::require_current(client, "--dry-run").await?;
    let changes =
        client.control().rollback_stack(request).await.map_err(CliError::cluster)?.into_inner().changes;
    if !stack_changes::differ(&changes) {
        return Ok(session.printer.line("nothing would change")?);
    }
    Ok(session.printer.data(stack_changes::planned(&changes, &BTreeMap::new(), false)?)?)
}

/// Waits for the rollback that a failed release started, if any, and adds its outcome to the deployment's error.
pub async fn after_failure(
    wait: &Wait<'_>,
    client: &mut Client,
    release: Option<&Release>,
    mut result: Result<DeployOutcome, CliError>,
) -> Result<DeployOutcome, CliError> {
    if let Err(CliError::StackNotConverged(error)) = &mut result
        && let Some(failed) = release
        && let Some(number) = releases::rolled_back_by(failed)
    {
        error.notes.push(Box::pin(await_rollback(wait, client, failed, number)).await);
    }
    result
}

async fn await_rollback(wait: &Wait<'_>, client: &mut Client, failed: &Release, number: u64) -> String {
    wait.session.printer.note(&format!("Release {} failed; rolling back", failed.number));
    let outcome = match release::get(wait.session, client, &wait.spec.name, number).await {
        Ok(rollback) => follow(wait.session, client, wait.spec, rollback, wait.args).await,
        Err(error) => Err(error),
    };
    match outcome {
        Ok(DeployOutcome::Succeeded) => format!("the stack was rolled back by release {number}"),
        Ok(_) => format!("the rollback continues in the background as release {number}"),
        Err(error) => format!("the rollback did not complete: {}", error.report()),
    }
}

/// Announces a rollback, and waits for the services that it changes. A failed step stays failed, so it is not among them.
async fn follow(
    session: &Session,
    client: &mut Client,
    spec: &StackSpec,
    rollback: Release,
    args: &WaitArgs,
) -> Result<DeployOutcome, CliError> {
    session.printer.note(&format!(
        "Release {} restores release {}. No step runs again, and no data in volumes changes: migrations are not undone.",
        rollback.number, rollback.restores
    ));
    backups::suggest_restore(session, client, &spec.name, &rollback).await;
    if args.is_detached() {
        return Ok(DeployOutcome::Running);
    }
    let listed = until_over(session, client, async |client| {
        client.control().list_services(ListServicesRequest {}).await.map(Some)
    });
    let mut services = listed.await?.into_inner().services;
    let is_restored =
        |name: &str| rollback.services.iter().any(|it| it.name == name && it.changed && !it.is_step);
    services.retain(|it| !it.removing && it.spec.as_ref().is_some_and(|spec| is_restored(&spec.name)));
    let wait = Wait { session, spec, services: &services, args };
    let outcome = wait.run(client, &mut Some(rollback)).await?;
    if outcome != DeployOutcome::Running {
        verify_delivery(session, spec).await?;
    }
    Ok(outcome)
}

async fn verify_delivery(session: &Session, stack: &StackSpec) -> Result<(), CliError> {
    project_delivery::verify_matching(session, |spec| spec.labels.get(NAMESPACE) == Some(&stack.name)).await
}
