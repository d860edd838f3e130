//! `shoal route`, and the URLs that end a deployment.

use super::{Session, retry::until_over, route_logs};
use crate::{
    args::{
        route::{RouteCommand, RouteLsArgs},
        service::WaitArgs,
    },
    client::Client,
    error::CliError,
    output::{listing, route_report, routes, times},
    parse::filters,
};
use proto::wire::{ListRoutesRequest, ListRoutesResponse, Service};
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tonic::Status;

/// How long a deployment waits for proxies and certificates.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The time after which it prints what it waits for.
const NOTICE_AFTER: Duration = Duration::from_secs(2);

/// Runs a `route` subcommand.
pub async fn run(session: &Session, command: RouteCommand) -> Result<(), CliError> {
    match command {
        RouteCommand::Ls(args) => ls(session, args).await,
        RouteCommand::Logs(args) => Box::pin(route_logs::run(session, args)).await,
    }
}

async fn ls(session: &Session, args: RouteLsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, routes::FILTERS, |_, _| {})?;
    let mut listed = list(&session.client().await?).await.map_err(CliError::cluster)?;
    listed.routes.retain(|route| routes::matches(route, &filters));
    let format = listing::Format::choose(&routes::LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = listed.routes.iter().map(routes::row).collect();
    session.printer.data(listing::render(&routes::LISTING, &format, rows)?)?;
    warn(session, route_report::skipped(&listed).chain(route_report::missing_proxies(&listed)));
    route_report::terms_only(&listed, times::now_ms()).iter().for_each(|line| session.printer.note(line));
    Ok(())
}

/// Lists the routes that the user may see.
pub async fn list(client: &Client) -> Result<ListRoutesResponse, Status> {
    Ok(client.ingress().list_routes(ListRoutesRequest {}).await?.into_inner())
}

/// Waits until the routes of deployed services are served, and prints their URLs or why they are not.
///
/// It does not fail if they are not, because the deployment has succeeded and the cluster keeps trying.
pub async fn report(
    session: &Session,
    mut client: Client,
    services: &[Service],
    args: &WaitArgs,
) -> Result<(), CliError> {
    if !services.iter().any(route_report::may_have_routes) {
        return Ok(());
    }
    let waits = !args.is_detached() && !args.quiet;
    let (started, mut has_noted) = (Instant::now(), false);
    let (mut last, mut was_ready) = (None, false);
    let polling = until_over(session, &mut client, async |client| {
        let listed = route_report::of_services(list(client).await?, services);
        let is_ready = !route_report::is_pending(&listed);
        // The list waits for the proxies, but not for other nodes to publish their ports, so one more poll precedes the URLs.
        let is_over = !waits || (is_ready && was_ready);
        was_ready = is_ready;
        last = Some(listed);
        if !is_ready && waits && !has_noted && started.elapsed() >= NOTICE_AFTER {
            has_noted = true;
            session.printer.note("waiting for the proxies and certificates");
        }
        Ok(is_over.then_some(()))
    });
    let outcome = tokio::select! {
        // Polling only reads, so it can stop at any point.
        outcome = timeout(WAIT_MAX, polling) => outcome.unwrap_or(Ok(())),
        signal = tokio::signal::ctrl_c() => {
            signal.map_err(CliError::Signal)?;
            Ok(())
        }
    };
    match (outcome, last) {
        (Err(error), _) => warn(session, [format!("cannot list the routes: {}", error.report())]),
        (Ok(()), None) => {
            warn(session, ["the managers did not list the routes: see 'shoal route ls'".to_owned()])
        }
        (Ok(()), Some(listed)) => print(session, &listed, waits),
    }
    Ok(())
}

fn print(session: &Session, listed: &ListRoutesResponse, has_waited: bool) {
    warn(session, route_report::skipped(listed));
    let lines = if has_waited {
        // Without any proxy, each host has a line about it.
        warn(session, route_report::missing_proxies(listed).filter(|_| listed.proxies_running > 0));
        route_report::lines(listed, times::now_ms())
    } else {
        route_report::terms_only(listed, times::now_ms())
    };
    lines.iter().for_each(|line| session.printer.note(line));
}

fn warn(session: &Session, warnings: impl IntoIterator<Item = String>) {
    warnings.into_iter().for_each(|warning| session.printer.warning(&warning));
}
