//! `service rollback`.

use super::{Session, converge};
use crate::{
    args::service::RollbackServiceArgs,
    client::Client,
    commands::{cluster_support, project_delivery},
    error::CliError,
    output::{progress::Goal, quote, stack_changes},
    parse::number,
};
use proto::{
    model::Problems,
    wire::{GetServiceRequest, RollbackServiceRequest},
};

/// Restores the previous spec or an earlier revision, and waits for it.
pub async fn run(session: &Session, args: RollbackServiceArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let to = args.to.as_deref().and_then(|text| problems.take("--to", number::revision(text)));
    problems.finish(())?;
    let client = session.client().await?;
    let request = RollbackServiceRequest {
        service: args.service.clone(),
        revision: to.unwrap_or(0),
        with_replicas: args.with_replicas,
        force: args.force,
        dry_run: args.dry_run,
        ..Default::default()
    };
    if args.dry_run {
        return preview(session, &client, request).await;
    }
    let service = client.control().rollback_service(request).await.map_err(CliError::cluster)?.into_inner();
    session.printer.line(&args.service)?;
    converge::wait(session, client, &service, Goal::Rollback, &args.wait).await?;
    if args.wait.is_detached() { Ok(()) } else { project_delivery::verify(session, &[service]).await }
}

async fn preview(
    session: &Session,
    client: &Client,
    request: RollbackServiceRequest,
) -> Result<(), CliError> {
    cluster_support::require_current(client, "--dry-run").await?;
    let (mut control, service) = (client.control(), request.service.clone());
    let before =
        control.get_service(GetServiceRequest { service }).await.map_err(CliError::cluster)?.into_inner();
    let after = control.rollback_service(request).await.map_err(CliError::cluster)?.into_inner();
    let lines = stack_changes::spec_diff(before.spec.as_ref(), after.spec.as_ref(), false)?;
    let text = if lines.is_empty() { "nothing would change".to_owned() } else { lines.join("\n") };
    Ok(session.printer.line(&quote::escaped_lines(&text))?)
}
