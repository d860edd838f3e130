//! `dashboard`: serves the dashboard on a loopback port, or prints a login link for the hosted one.

mod browser;

use super::{Session, wording::CliWording};
use crate::{
    args::dashboard::DashboardArgs,
    client::{self, Client},
    contexts::Contexts,
    error::CliError,
    host::Host,
    output::quote,
};
use futures::{FutureExt, future::BoxFuture};
use proto::{
    error_chain::full_chain,
    wire::{
        CreateLoginLinkRequest, GetCallerRequest, InfoRequest, dashboard_login_client::DashboardLoginClient,
        inventory_client::InventoryClient,
    },
};
use std::{io, net::SocketAddr, sync::Arc};
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
    sync::watch,
};
use tonic::{Code, Status, transport::Channel};

/// Returns the parts of the CLI that the dashboard reuses.
pub fn cli() -> web::Cli {
    web::Cli { wording: Arc::new(CliWording) }
}

/// Serves the dashboard until the process is interrupted.
pub async fn run(session: &Session, args: DashboardArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    if args.link {
        return print_hosted_link(session, &client).await;
    }
    check_access(&client).await?;
    let cannot_listen = |source| CliError::DashboardListen { address: args.listen, source };
    let listener = TcpListener::bind(args.listen).await.map_err(cannot_listen)?;
    let address = listener.local_addr().map_err(cannot_listen)?;
    let local = web::Local::new(client.channel(), Box::new(session.host.clone())).map_err(CliError::node)?;
    let (codes, stop) = (local.codes(), interrupted().map_err(CliError::Signal)?);
    tokio::select! {
        () = web::serve_local(listener, Arc::new(local), cli(), stop.boxed()) => Ok(()),
        // Cancelling it deletes the browser's redirect file.
        Err(error) = print_links(session, address, codes, !args.no_browser) => Err(error),
    }
}

async fn print_hosted_link(session: &Session, client: &Client) -> Result<(), CliError> {
    let link = DashboardLoginClient::new(client.channel()).create_login_link(CreateLoginLinkRequest {}).await;
    let link = link.map_err(CliError::cluster)?.into_inner();
    session.printer.line(&quote::escaped(&link.url))?;
    session.printer.note(&format!("The link works once, within {} seconds.", link.valid_seconds));
    Ok(())
}

/// Fails if waiting would not help. The dashboard itself reports a cluster without quorum.
async fn check_access(client: &Client) -> Result<(), CliError> {
    match InventoryClient::new(client.channel()).get_caller(GetCallerRequest {}).await {
        Ok(_) => Ok(()),
        Err(error) if error.code() == Code::Unavailable => {
            let info = client.node().info(InfoRequest::default()).await.ok();
            let reason = info.and_then(|info| client::why_not_here(info.get_ref()));
            reason.map_or(Ok(()), |reason| Err(CliError::NotHere(reason)))
        }
        Err(error) => Err(CliError::cluster(error)),
    }
}

/// Prints the login link, and the next one whenever it has been used.
async fn print_links(
    session: &Session,
    address: SocketAddr,
    mut codes: watch::Receiver<String>,
    opens_browser: bool,
) -> Result<(), CliError> {
    let link = |code: &str| format!("http://{address}/login?code={code}");
    let (printer, first) = (&session.printer, link(&codes.borrow_and_update()));
    printer.note("Serving the dashboard until you press Ctrl-C. Log in with this one-time link:");
    printer.line(&first)?;
    let mut redirect_file = opens_browser.then(|| browser::open(&first));
    if let Some(Err(error)) = &redirect_file {
        printer.note(&format!("Cannot start a browser: {error}. Open the link yourself."));
    }
    while codes.changed().await.is_ok() {
        drop(redirect_file.take());
        printer.note("A browser has logged in. The link for the next login:");
        // A script may have closed the pipe after the first link.
        if printer.line(&link(&codes.borrow_and_update())).is_err() {
            break;
        }
    }
    Ok(())
}

fn interrupted() -> io::Result<impl Future<Output = ()>> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

impl web::Connector for Host {
    fn connect(&self) -> BoxFuture<'_, Result<Channel, Status>> {
        Box::pin(async move {
            let unavailable = |error: CliError| Status::unavailable(full_chain(&error));
            let host = match self {
                // Its certificate may have been renewed since this process started.
                Host::Cluster(context) => {
                    let stored = Contexts::usual().find(context.name.as_str());
                    Host::Cluster(Box::new(stored.map_err(|error| unavailable(error.into()))?))
                }
                other => other.clone(),
            };
            Ok(crate::client::connect(&host).await.map_err(|error| unavailable(error.into()))?.channel())
        })
    }
}
