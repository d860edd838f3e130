//! `stack deploy`.

use super::{Session, converge, diff, images, left_over, project};
use crate::{
    args::stack::DeployArgs,
    commands::image::resolve,
    error::CliError,
    output::{ports, stack_changes},
};

/// Makes a stack what its files say, and waits for it.
pub async fn run(session: &Session, args: DeployArgs) -> Result<(), CliError> {
    let when = images::when(&args.resolve_image)?;
    let read = project::read(&args.project, args.stack.as_deref())?;
    let mut request = read.request(session, args.prune, args.dry_run)?;
    let client = session.client().await?;
    let spec = request.spec.get_or_insert_default();
    if args.with_registry_auth {
        request.registry_logins = images::logins(spec)?;
    }
    let images::Pinned { services, republished } =
        images::pin(session, &client, spec, when, &request.registry_logins).await?;
    read.reconcile(session, &client, spec, &services).await?;
    if args.dry_run {
        return diff::show(session, &client, request).await.map(drop);
    }
    let applied = client.control().apply_stack(request).await.map_err(CliError::cluster)?.into_inner();
    for line in stack_changes::done(&applied.changes) {
        session.printer.line(&line)?;
    }
    for notice in applied.services.iter().filter_map(ports::start_first_notice) {
        session.printer.note(&notice);
    }
    for before in services.iter().filter(|spec| republished.contains(resolve::image_of(spec))) {
        let mut deployed = applied.services.iter();
        let after =
            deployed.find(|service| service.spec.as_ref().is_some_and(|spec| spec.name == before.name));
        if let Some(warning) = after.and_then(|after| resolve::stale_tasks_warning(before, after)) {
            session.printer.note(&warning);
        }
    }
    if !args.prune {
        left_over::tell(session, &client, &applied).await?;
    }
    if args.wait.is_detached() {
        return Ok(());
    }
    let name = applied.stack.and_then(|stack| stack.spec).unwrap_or_default().name;
    converge::wait(session, client, &name, &applied.services, args.wait.quiet).await
}
