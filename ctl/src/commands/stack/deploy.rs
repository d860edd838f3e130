//! `stack deploy`.

use super::{
    Session, anonymous_volumes, backups,
    build::{Overrides, Plan},
    converge::Wait,
    diff, images, left_over, project, project_files, release, replication, rollback,
    takeover::{Takeover, find_project},
    unprotected,
};
use crate::{
    args::stack::DeployArgs,
    builds::ProgressMode,
    client::Client,
    commands::{cluster_support, image::resolve, project_delivery, route},
    error::CliError,
    output::{
        deploy_summary::{DeployOutcome, Summary},
        json, stack_changes, start_first,
    },
};
use proto::{
    network_promotion::promote,
    wire::{ApplyStackRequest, ApplyStackResponse, StackSpec},
};

/// Builds a stack's images, applies its spec, and waits for it to converge.
pub async fn run(session: &Session, args: DeployArgs) -> Result<(), CliError> {
    let mut applied = ApplyStackResponse::default();
    let mut replicated = Vec::new();
    let mut takeover: Option<Takeover> = None;
    let mut result = match apply(session, &args, &mut takeover).await {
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
    if args.format.is_none() {
        return result.map(drop);
    }
    let summary = Summary::new(&applied, result.as_ref().copied());
    // A closed pipe must not hide the failure of the deployment.
    let printed = session.printer.data(json::indented(&summary)?);
    result?;
    Ok(printed?)
}

/// Builds and applies the stack, and prints the changes. Returns `None` after a dry run. Sets `takeover` before it stops a
/// container. The names are those of the volumes with `x-replication: true`.
async fn apply(
    session: &Session,
    args: &DeployArgs,
    takeover: &mut Option<Takeover>,
) -> Result<Option<(Client, ApplyStackResponse, Vec<String>)>, CliError> {
    let when = images::when(&args.resolve_image)?;
    let read = project::read(&args.project, args.stack.as_deref())?;
    let mut request = read.request(session, args.prune, args.dry_run)?;
    let client = session.client().await?;
    let replaced =
        if args.replace_containers { find_project(&client, &read.stack).await? } else { Vec::new() };
    request.replaced_containers = replaced.iter().map(|container| container.id.clone()).collect();
    request.release = Some(release::options(&args.release, &read).await);
    request.text = read.text_of_run();
    request.ttl_ms = args.ttl;
    let archives = project_files::plan(session, &client, &read, &mut request, &args.project_files).await?;
    cluster_support::warn_of_mtus(session, &client, &request.spec.get_or_insert_default().networks).await;
    if args.with_registry_auth {
        request.registry_logins = images::logins(request.spec.get_or_insert_default())?;
    }
    if !args.dry_run {
        promote_external_networks(&client, request.spec.get_or_insert_default()).await?;
    }
    let mut plan = Plan::new(session, &client, &read, &request, &args.builds, when).await?;
    if args.dry_run {
        plan.note_skipped(session);
    } else if plan.has_builds() {
        // A spec that the managers reject fails before the builds, which can take minutes.
        let mut trial = ApplyStackRequest { dry_run: true, ..request.clone() };
        let spec = trial.spec.get_or_insert_default();
        plan.apply(&client, spec).await?;
        read.reconcile(spec, &plan.deployed());
        client.control().apply_stack(trial).await.map_err(|status| read.rejection(status))?;
        plan.build(session, &overrides(args)).await?;
    }
    let spec = request.spec.get_or_insert_default();
    plan.apply(&client, spec).await?;
    let pinned = images::pin(&client, &read, spec, when, &request.registry_logins, plan.services()).await?;
    pinned.print_warnings(session);
    read.reconcile(spec, &pinned.services);
    for warning in
        anonymous_volumes::keep(&client, &mut request, &pinned.services, when, args.renew_anon_volumes)
            .await?
    {
        session.printer.warning(&warning);
    }
    if args.dry_run {
        Takeover::prepare(session, &client, &read, &request, &replaced).await?;
        return diff::show(session, &client, &read, request).await.map(|_| None);
    }
    project_files::send(session, &client, &read.stack, archives).await?;
    if args.snapshot {
        request.release.get_or_insert_default().snapshot =
            Box::pin(backups::before_deployment(session, &read.stack)).await?;
    }
    *takeover = Takeover::prepare(session, &client, &read, &request, &replaced).await?;
    if let Some(takeover) = takeover {
        takeover.stop(session, &client, &read, &request).await?;
    }
    let replicated =
        request.replication.iter().filter(|(_, is_on)| **is_on).map(|(name, _)| name.clone()).collect();
    let applied = match client.control().apply_stack(request).await {
        Ok(response) => response.into_inner(),
        Err(status) if takeover.is_some() => return Err(read.rejection(status)),
        Err(status) => return Err(release::mark_unknown(read.rejection(status), &read.stack, None)),
    };
    let applied = release::with_new_specs(applied);
    for line in stack_changes::done(&applied.changes) {
        if args.format.is_some() {
            session.printer.note(&line);
        } else {
            session.printer.line(&line)?;
        }
    }
    for notice in notices(&applied, &pinned) {
        session.printer.note(&notice);
    }
    Ok(Some((client, applied, replicated)))
}

/// Waits for an accepted deployment and its rollback, and keeps the release in `applied` current.
async fn follow(
    session: &Session,
    mut client: Client,
    args: &DeployArgs,
    applied: &mut ApplyStackResponse,
) -> Result<DeployOutcome, CliError> {
    if !args.prune {
        left_over::tell(session, &client, applied).await?;
    }
    if args.wait.is_detached() {
        route::report(session, client, &applied.services, &args.wait).await?;
        return Ok(DeployOutcome::Running);
    }
    let spec = applied.stack.as_ref().and_then(|stack| stack.spec.clone()).unwrap_or_default();
    if let Some(release) = applied.release.as_ref().filter(|_| !args.wait.quiet) {
        session.printer.note(&format!("Release {} of stack {}", release.number, spec.name));
    }
    let rollback_on_failure = args.release.rollback_on_failure;
    let wait =
        Wait { session, spec: &spec, services: &applied.services, args: &args.wait, rollback_on_failure };
    let mut result = wait.run(&mut client, &mut applied.release).await;
    if result.is_ok() && !args.wait.quiet {
        unprotected::note(session, &client, &spec.name).await;
    }
    if rollback_on_failure
        && let Err(CliError::StackNotConverged(error)) = &mut result
        && let Some(failed) = applied.release.as_ref().filter(|release| release.failure.is_some())
    {
        error.notes.push(rollback::after_failure(&wait, &mut client, failed).await);
    }
    result
}

/// Returns the notices about tasks that are not placed or replaced as the user may expect.
pub fn notices(applied: &ApplyStackResponse, pinned: &images::Pinned) -> Vec<String> {
    let mut notices: Vec<String> = applied.services.iter().filter_map(start_first::notice).collect();
    notices.extend(data_warnings(applied));
    notices.extend(anonymous_volumes::notices(applied, &pinned.services));
    for before in pinned.services.iter().filter(|spec| pinned.republished.contains(resolve::image_of(spec))) {
        let mut deployed = applied.services.iter();
        let after =
            deployed.find(|service| service.spec.as_ref().is_some_and(|spec| spec.name == before.name));
        notices.extend(after.and_then(|after| resolve::stale_tasks_warning(before, after)));
    }
    notices
}

/// Returns the managers' warnings about volumes and host paths.
pub fn data_warnings(applied: &ApplyStackResponse) -> impl Iterator<Item = String> {
    applied
        .warnings
        .iter()
        .map(|warning| format!("shoal: warning: {}", crate::output::quote::one_line(warning)))
}

/// Converts the stack's external networks to cluster networks if they are local to this node.
async fn promote_external_networks(client: &Client, spec: &StackSpec) -> Result<(), CliError> {
    let tasks = spec.services.iter().filter_map(|service| service.spec.as_ref()?.task.as_ref());
    let mut external: Vec<String> =
        tasks.flat_map(|task| &task.attachments).map(|it| it.network.clone()).collect();
    external.retain(|name| !spec.networks.iter().any(|network| network.name == *name));
    external.sort();
    external.dedup();
    promote(&mut client.engine(), &mut client.control(), &mut external).await.map_err(CliError::cluster)
}

fn overrides(args: &DeployArgs) -> Overrides {
    let build_arg = |text: &String| match text.split_once('=') {
        Some((name, value)) => Some((name.to_owned(), value.to_owned())),
        None => Some((text.clone(), std::env::var(text).ok()?)),
    };
    let is_quiet = args.wait.quiet && args.progress == ProgressMode::Auto;
    Overrides {
        no_cache: args.no_cache,
        build_args: args.build_args.iter().filter_map(build_arg).collect(),
        progress: if is_quiet { ProgressMode::Quiet } else { args.progress },
    }
}
