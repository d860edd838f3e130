//! `stack deploy`.

use super::{
    Session, backups,
    converge::Wait,
    diff,
    frontend::{self, Cli},
    release, replication, rollback,
    takeover::{Takeover, find_project},
};
use crate::{
    args::stack::DeployArgs,
    builds::ProgressMode,
    client::Client,
    commands::{confirmation, project_delivery, route},
    error::CliError,
    output::{
        deploy_summary::{DeployOutcome, Summary},
        json,
    },
};
use deployment::{
    frontend::Output,
    pipeline::{Deployment, Options, Outcome},
    project,
};
use proto::wire::{ApplyStackResponse, ReleaseOptions};

/// Builds a stack's images, applies its spec, and waits for it to converge.
pub async fn run(session: &Session, mut args: DeployArgs) -> Result<(), CliError> {
    let mut applied = ApplyStackResponse::default();
    let mut replicated = Vec::new();
    let mut takeover: Option<Takeover> = None;
    let mut accepted = Box::pin(apply(session, &args, &mut takeover)).await;
    if takeover.is_none() && confirmation::confirms(&session.printer, &accepted)? {
        args.yes = true;
        accepted = Box::pin(apply(session, &args, &mut takeover)).await;
    }
    let mut result = match accepted {
        Ok(None) => return Ok(()),
        Ok(Some((client, response, volumes))) => {
            (applied, replicated) = (response, volumes);
            let following = Box::pin(follow(session, client, &args, &mut applied));
            match &mut takeover {
                Some(takeover) => takeover.signals.guard(following).await,
                None => following.await,
            }
        }
        Err(error) => Err(error),
    };
    // The release has succeeded, so a port or URL that is not live undoes nothing.
    let mut not_live = None;
    if matches!(result, Err(CliError::NotLive(_))) {
        not_live = std::mem::replace(&mut result, Ok(DeployOutcome::Succeeded)).err();
    }
    // A failed takeover removes the stack, so its outcome is known.
    let is_undone = takeover.is_some() && result.is_err();
    if let Some(takeover) = takeover {
        result = takeover.finish(session, result, applied.release.as_ref()).await;
    }
    if let Ok(outcome @ (DeployOutcome::Succeeded | DeployOutcome::AwaitingPromotion)) = result {
        result = project_delivery::verify(session, &applied.services).await.map(|()| outcome);
        if let (Ok(_), Some(spec)) = (&result, applied.stack.as_ref().and_then(|stack| stack.spec.as_ref())) {
            result = Box::pin(replication::wait(session, &spec.name, replicated, &args.wait))
                .await
                .map(|()| outcome);
        }
    }
    if let Some(spec) = applied.stack.as_ref().and_then(|stack| stack.spec.as_ref()).filter(|_| !is_undone) {
        result = result.map_err(|error| release::mark_unknown(error, &spec.name, applied.release.as_ref()));
    }
    let result = result.and_then(|outcome| not_live.map_or(Ok(outcome), Err));
    if args.format.is_none() {
        return result.map(drop);
    }
    let summary = Summary::new(&applied, result.as_ref().copied());
    // A closed pipe must not hide the failure of the deployment.
    let printed = session.printer.data(json::indented(&summary)?);
    result?;
    Ok(printed?)
}

/// Builds and applies the stack, and prints the changes. Returns `None` if there is nothing to wait for. Sets `takeover` before it stops a
/// container. The names are those of the volumes with `x-replication: true`.
async fn apply(
    session: &Session,
    args: &DeployArgs,
    takeover: &mut Option<Takeover>,
) -> Result<Option<(Client, ApplyStackResponse, Vec<String>)>, CliError> {
    let options = options(args)?;
    let project = project::load(&args.project.selection(), args.stack.as_deref(), false)?;
    let mut request = project.request(session, args.prune, args.dry_run)?;
    let client = session.client().await?;
    let replaced =
        if args.replace_containers { find_project(&client, &project.stack).await? } else { Vec::new() };
    request.replaced_containers = replaced.iter().map(|container| container.id.clone()).collect();
    request.ttl_ms = args.ttl;
    request.is_confirmed |= args.yes;
    request.release = Some(ReleaseOptions {
        message: args.release.message.clone().unwrap_or_default(),
        rollback_on_failure: args.release.rollback_on_failure,
        cancel_running: args.release.cancel_running,
        ..Default::default()
    });
    let is_quiet = args.wait.quiet && args.progress == ProgressMode::Auto;
    let progress = if is_quiet { ProgressMode::Quiet } else { args.progress };
    let cli = Cli { session, progress, with_registry_auth: args.with_registry_auth };
    let mut deployment = Box::pin(Deployment::prepare(&cli, &client, &project, request, &options)).await?;
    let request = &mut deployment.request;
    if args.dry_run {
        Takeover::prepare(session, &client, &project, request, &replaced).await?;
        return diff::show(session, deployment).await.map(|_| None);
    }
    if args.snapshot {
        request.release.get_or_insert_default().snapshot =
            Box::pin(backups::before_deployment(session, &project.stack)).await?;
    }
    *takeover = Takeover::prepare(session, &client, &project, request, &replaced).await?;
    if let Some(takeover) = takeover {
        takeover.stop(session, &client, &project, request).await?;
    }
    let replicated =
        request.replication.iter().filter(|(_, is_on)| **is_on).map(|(name, _)| name.clone()).collect();
    let Outcome { applied, changes, notices } = deployment.apply().await.map_err(|error| match takeover {
        Some(_) => error.into(),
        None => release::mark_unknown(error.into(), &project.stack, None),
    })?;
    if args.format.is_some() {
        changes.lines().for_each(|line| session.printer.note(line));
    } else {
        session.printer.data(changes)?;
    }
    notices.into_iter().for_each(|notice| session.notify(notice));
    Ok((!applied.is_unchanged).then_some((client, applied, replicated)))
}

/// Waits for an accepted deployment and its rollback, and keeps the release in `applied` current.
async fn follow(
    session: &Session,
    mut client: Client,
    args: &DeployArgs,
    applied: &mut ApplyStackResponse,
) -> Result<DeployOutcome, CliError> {
    if args.wait.is_detached() {
        route::report(session, client, &applied.services, &args.wait).await?;
        return Ok(DeployOutcome::Running);
    }
    let spec = applied.stack.as_ref().and_then(|stack| stack.spec.clone()).unwrap_or_default();
    if let Some(release) = applied.release.as_ref().filter(|_| !args.wait.quiet) {
        session.printer.note(&format!("Release {} of stack {}", release.number, spec.name));
    }
    let wait = Wait { session, spec: &spec, services: &applied.services, args: &args.wait };
    let result = wait.run(&mut client, &mut applied.release).await;
    if let Some(release) = applied.release.as_ref().filter(|it| !args.snapshot && !it.snapshot.is_empty()) {
        backups::report_automatic(session, &client, &spec.name, release, args.wait.quiet).await;
    }
    rollback::after_failure(&wait, &mut client, applied.release.as_ref(), result).await
}

fn options(args: &DeployArgs) -> Result<Options, CliError> {
    let build_arg = |text: &String| match text.split_once('=') {
        Some((name, value)) => Some((name.to_owned(), value.to_owned())),
        None => Some((text.clone(), std::env::var(text).ok()?)),
    };
    Ok(Options {
        no_cache: args.no_cache,
        build_args: args.build_args.iter().filter_map(build_arg).collect(),
        renew_anonymous_volumes: args.renew_anon_volumes,
        update_databases: args.update_databases,
        show_values: args.show_values,
        ..frontend::options(&args.resolve_image, &args.builds, &args.project_files)?
    })
}
