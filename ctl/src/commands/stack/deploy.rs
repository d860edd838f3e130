//! `stack deploy`.

use super::{
    Session,
    build::{Overrides, Plan},
    converge, diff, images, left_over, project, project_files,
};
use crate::{
    args::stack::DeployArgs,
    builds::ProgressMode,
    client::Client,
    commands::{cluster_support, image::resolve, route},
    error::CliError,
    output::{stack_changes, start_first},
};
use proto::{
    network_promotion::promote,
    wire::{ApplyStackRequest, ApplyStackResponse, StackSpec},
};

/// Builds a stack's images, applies its spec, and waits for it to converge.
pub async fn run(session: &Session, args: DeployArgs) -> Result<(), CliError> {
    let when = images::when(&args.resolve_image)?;
    let read = project::read(&args.project, args.stack.as_deref())?;
    let mut request = read.request(session, args.prune, args.dry_run)?;
    let client = session.client().await?;
    read.require_support(&client, request.spec.get_or_insert_default()).await?;
    let archives =
        project_files::plan(session, &client, &read, &mut request, args.project_files.limit).await?;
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
        read.reconcile(&client, spec, &plan.deployed()).await?;
        read.drop_rejected(&client, &mut trial, &plan.deployed()).await;
        client.control().apply_stack(trial).await.map_err(|status| read.rejection(status))?;
        plan.build(session, &overrides(&args)).await?;
    }
    let spec = request.spec.get_or_insert_default();
    plan.apply(&client, spec).await?;
    let pinned = images::pin(&client, &read, spec, when, &request.registry_logins, plan.services()).await?;
    pinned.print_warnings(session);
    project::print_warnings(session, &read.reconcile(&client, spec, &pinned.services).await?);
    project::print_warnings(session, &read.drop_rejected(&client, &mut request, &pinned.services).await);
    if args.dry_run {
        return diff::show(session, &client, &read, request).await.map(drop);
    }
    project_files::send(session, &client, &read.stack, archives).await?;
    let applied =
        client.control().apply_stack(request).await.map_err(|status| read.rejection(status))?.into_inner();
    for line in stack_changes::done(&applied.changes) {
        session.printer.line(&line)?;
    }
    for notice in notices(&applied, &pinned) {
        session.printer.note(&notice);
    }
    if !args.prune {
        left_over::tell(session, &client, &applied).await?;
    }
    if args.wait.is_detached() {
        return route::report(session, client, &applied.services, &args.wait).await;
    }
    let name = applied.stack.and_then(|stack| stack.spec).unwrap_or_default().name;
    converge::wait(session, client, &name, &applied.services, &args.wait).await
}

/// Returns the notices about tasks that are not placed or replaced as the user may expect.
pub fn notices(applied: &ApplyStackResponse, pinned: &images::Pinned) -> Vec<String> {
    let mut notices: Vec<String> = applied.services.iter().filter_map(start_first::notice).collect();
    notices.extend(data_warnings(applied));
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
