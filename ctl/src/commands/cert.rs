//! `shoal cert`.

use super::{Session, retry::until_over, several::Refusals};
use crate::{
    args::route::{CertCommand, CertLsArgs, RenewArgs},
    client::Client,
    error::CliError,
    output::{
        certificates::{self, Renewal},
        listing, times,
    },
    parse::filters,
};
use proto::wire::{
    GetInternalCaRequest, ListCertificatesRequest, RemoveCertificateRequest, RenewCertificateRequest,
    SiteCertificate,
};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// How long `cert renew` waits for all new certificates.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Runs a `cert` subcommand.
pub async fn run(session: &Session, command: CertCommand) -> Result<(), CliError> {
    match command {
        CertCommand::Ls(args) => ls(session, args).await,
        CertCommand::Ca => ca(session).await,
        CertCommand::Renew(args) => renew(session, args).await,
        CertCommand::Rm(args) => rm(session, args.hosts).await,
    }
}

async fn ls(session: &Session, args: CertLsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, certificates::FILTERS, certificates::check_filters)?;
    let all = list(&session.client().await?).await.map_err(CliError::cluster)?;
    let format =
        listing::Format::choose(&certificates::LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = certificates::rows(&all, &filters, times::now_ms());
    Ok(session.printer.data(listing::render(&certificates::LISTING, &format, rows)?)?)
}

async fn ca(session: &Session) -> Result<(), CliError> {
    let mut ingress = session.client().await?.ingress();
    let ca = ingress.get_internal_ca(GetInternalCaRequest {}).await.map_err(CliError::cluster)?;
    Ok(session.printer.data(ca.into_inner().cert_pem)?)
}

async fn renew(session: &Session, args: RenewArgs) -> Result<(), CliError> {
    let mut client = session.client().await?;
    // The response to a renewal may already show the new certificate, so the old serials are read first.
    let before = list(&client).await.map_err(CliError::cluster)?;
    let mut refusals = Refusals::default();
    let mut requested = Vec::new();
    for host in args.hosts {
        let response = client.ingress().renew_certificate(RenewCertificateRequest { host }).await;
        requested.extend(refusals.take(response.map_err(CliError::cluster))?.map(|it| it.into_inner().host));
    }
    let deadline = Instant::now() + WAIT_MAX;
    for host in requested {
        let old_serial = before.iter().find(|old| old.host == host).map_or("", |old| old.serial.as_str());
        let outcome = match args.detach {
            true => Ok(()),
            false => wait(session, &mut client, &host, old_serial, deadline).await?,
        };
        match outcome {
            Ok(()) => session.printer.line(&host)?,
            Err(reason) => {
                let message = format!("cannot renew the certificate of {host}: {reason}");
                refusals.keep(CliError::cluster(Status::aborted(message)));
            }
        }
    }
    refusals.finish()
}

/// Waits for a renewal. The inner error is the reason why there is no new certificate.
async fn wait(
    session: &Session,
    client: &mut Client,
    host: &str,
    old_serial: &str,
    deadline: Instant,
) -> Result<Result<(), String>, CliError> {
    let polling = until_over(session, client, async |client| {
        let all = list(client).await?;
        let present = all.iter().find(|certificate| certificate.host == host);
        Ok(match certificates::renewal(present, old_serial, times::now_ms()) {
            Renewal::Running => None,
            Renewal::Done => Some(Ok(())),
            Renewal::Failed(reason) => Some(Err(reason)),
        })
    });
    // An earlier host may have used up the time, but each one is checked.
    let deadline = deadline.max(Instant::now() + Duration::from_secs(2));
    let still_running = || Err("the order is still in progress; see 'shoal cert ls'".to_owned());
    timeout_at(deadline, polling).await.unwrap_or_else(|_| Ok(still_running()))
}

async fn rm(session: &Session, hosts: Vec<String>) -> Result<(), CliError> {
    let mut ingress = session.client().await?.ingress();
    let mut refusals = Refusals::default();
    for host in hosts {
        let response = ingress.remove_certificate(RemoveCertificateRequest { host: host.clone() }).await;
        if refusals.take(response.map_err(CliError::cluster))?.is_some() {
            session.printer.line(&host)?;
        }
    }
    refusals.finish()
}

async fn list(client: &Client) -> Result<Vec<SiteCertificate>, Status> {
    Ok(client.ingress().list_certificates(ListCertificatesRequest {}).await?.into_inner().certificates)
}
