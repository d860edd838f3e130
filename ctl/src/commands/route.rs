//! `shoal route`, and the URLs that end a deployment.

use super::{Session, confirmation, occupied_ports, retry::until_over, route_logs, swarm};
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
/// The time that other nodes get to publish their ports. The list of routes waits only for the proxies.
const PUBLISH_DELAY: Duration = Duration::from_millis(300);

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
/// It fails if a URL or port that a service's last change added does not work. The cluster keeps trying.
pub async fn report(
    session: &Session,
    client: Client,
    services: &[Service],

    args: &WaitArgs,
) -> Result<(), CliError> {
    let waits = !args.is_detached();
    let mut faults = if waits { occupied_ports::faults(&client, services).await? } else { Vec::new() };
    if services.iter().any(route_report::may_have_routes) {
        let mut listed = wait(session, client.clone(), services, args).await?;
        if waits && accept_terms(session, &client, &listed).await? {
            listed = wait(session, client, services, args).await?;
        }
        print(session, &listed, waits && !args.quiet);
        let new = Vec::from_iter(route_report::newly_skipped(&listed, services).filter(|_| waits));
        warn(session, route_report::skipped(&listed).filter(|it| !new.contains(it)));
        faults.extend(new);
        faults.extend(route_report::faults(&listed, services, times::now_ms()).into_iter().filter(|_| waits));
    }
    if faults.is_empty() { Ok(()) } else { Err(CliError::NotLive(faults)) }
}

/// Returns the routes of these services once none is pending, or after the time limit or Ctrl-C.
async fn wait(
    session: &Session,
    mut client: Client,
    services: &[Service],
    args: &WaitArgs,
) -> Result<ListRoutesResponse, CliError> {
    let waits = !args.is_detached();
    let (started, mut has_noted) = (Instant::now(), args.quiet);
    let (mut last, mut ready_since) = (None, None);
    let polling = until_over(session, &mut client, async |client| {
        let listed = route_report::of_services(list(client).await?, services);
        let is_ready = !route_report::is_pending(&listed);
        ready_since = is_ready.then(|| ready_since.unwrap_or_else(Instant::now));
        let is_over = !waits || ready_since.is_some_and(|since| since.elapsed() >= PUBLISH_DELAY);
        last = Some(listed);
        if !is_ready && waits && !has_noted && started.elapsed() >= NOTICE_AFTER {
            has_noted = true;
            session.printer.note("waiting for the proxies and certificates");
        }
        Ok(is_over.then_some(()))
    });
    tokio::select! {
        // Polling only reads, so it can stop at any point.
        outcome = timeout(WAIT_MAX, polling) => outcome.unwrap_or(Ok(()))?,
        signal = tokio::signal::ctrl_c() => signal.map_err(CliError::Signal)?,
    }
    last.ok_or_else(|| {
        CliError::NotLive(vec!["the managers did not list the routes: see 'shoal route ls'".to_owned()])
    })
}

/// Asks in a terminal whether to accept the CA's terms, if a certificate waits for that. Returns whether it has.
async fn accept_terms(
    session: &Session,
    client: &Client,
    listed: &ListRoutesResponse,
) -> Result<bool, CliError> {
    let Some((directory, authority)) = route_report::unaccepted_authority(listed) else { return Ok(false) };
    let question = format!("Certificates are ordered from {authority}. Accept its terms of service?");
    if !confirmation::ask_in_terminal(&session.printer, &question)? {
        return Ok(false);
    }
    swarm::update::change(client, |cluster| {
        let mut spec = cluster.spec.clone().unwrap_or_default();
        directory.clone_into(
            &mut spec.edge.get_or_insert_default().acme.get_or_insert_default().accepted_directory,
        );
        spec
    })
    .await?;
    Ok(true)
}

fn print(session: &Session, listed: &ListRoutesResponse, has_waited: bool) {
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
