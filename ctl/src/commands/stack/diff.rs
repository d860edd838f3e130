//! `stack diff`, which is `stack deploy --dry-run` under another name.

use super::{Session, anonymous_volumes, build::Plan, images, left_over, project, project_files};
use crate::{
    args::stack::DiffArgs,
    client::Client,
    error::CliError,
    output::{quote, release_order, stack_changes},
};
use docker_core::node::hostname;
use proto::wire::{ApplyStackRequest, ApplyStackResponse, ListNodesRequest};
use std::collections::BTreeMap;

/// Shows what a deployment would change. Scripts can tell a difference from a failure to look for one.
pub async fn run(session: &Session, args: DiffArgs) -> Result<(), CliError> {
    let tells = args.exit_code;
    match compare(session, args).await {
        Ok(differs) if differs && tells => Err(CliError::StackDiffers),
        Ok(_) => Ok(()),
        Err(error) if tells => Err(CliError::NotCompared(Box::new(error))),
        Err(error) => Err(error),
    }
}

async fn compare(session: &Session, args: DiffArgs) -> Result<bool, CliError> {
    let when = images::when(&args.resolve_image)?;
    let read = project::read(&args.project, args.stack.as_deref())?;
    let mut request = read.request(session, args.prune, true)?;
    let client = session.client().await?;
    project_files::plan(session, &client, &read, &mut request, &args.project_files).await?;
    let plan = Plan::new(session, &client, &read, &request, &args.builds, when).await?;
    plan.note_skipped(session);
    let spec = request.spec.get_or_insert_default();
    plan.apply(&client, spec).await?;
    let pinned = images::pin(&client, &read, spec, when, &Default::default(), plan.services()).await?;
    pinned.print_warnings(session);
    read.reconcile(spec, &pinned.services);
    for warning in anonymous_volumes::keep(&client, &mut request, &pinned.services, when, false).await? {
        session.printer.warning(&warning);
    }
    show(session, &client, &read, request).await
}

/// Prints the diff of a dry run, and returns whether anything would change.
pub async fn show(
    session: &Session,
    client: &Client,
    read: &project::Read,
    request: ApplyStackRequest,
) -> Result<bool, CliError> {
    let prune = request.prune;
    let (applied, text) = plan(client, read, request).await?;
    session.printer.data(text)?;
    super::deploy::data_warnings(&applied).for_each(|warning| session.printer.note(&warning));
    if !prune {
        left_over::tell(session, client, &applied).await?;
    }
    Ok(stack_changes::differ(&applied.changes))
}

/// Sends a dry run, and returns its response and the formatted diff.
pub async fn plan(
    client: &Client,
    read: &project::Read,
    request: ApplyStackRequest,
) -> Result<(ApplyStackResponse, String), CliError> {
    let (mut for_stack, mut for_nodes) = (client.control(), client.control());
    let (applied, all) =
        tokio::try_join!(for_stack.apply_stack(request), for_nodes.list_nodes(ListNodesRequest {}))
            .map_err(|status| read.rejection(status))?;
    let named = |node: &proto::wire::Node| (node.id.clone(), hostname(node).to_owned());
    let hostnames: BTreeMap<String, String> = all.into_inner().nodes.iter().map(named).collect();
    let applied = applied.into_inner();
    let mut text = stack_changes::planned(&applied.changes, &hostnames)?;
    let spec = applied.stack.as_ref().and_then(|stack| stack.spec.as_ref());
    let order = spec.map(|spec| release_order::lines(spec, &applied.changes)).unwrap_or_default();
    if !order.is_empty() {
        text += &format!("order:\n    {}\n", order.join("\n    "));
    }
    Ok((applied, quote::escaped_lines(&text)))
}
