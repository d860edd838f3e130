//! `shoal alert`.

mod channel;

use super::Session;
use crate::{
    args::alert::{AlertCommand, LsArgs, SilenceArgs},
    client::Client,
    error::CliError,
    output::{alerts, listing, times},
    parse::duration,
};
use proto::{
    model::Problems,
    wire::{AlertThresholds, ListAlertsRequest, ListAlertsResponse, SilenceAlertsRequest},
};

/// Runs a subcommand.
pub async fn run(session: &Session, command: AlertCommand) -> Result<(), CliError> {
    match command {
        AlertCommand::Channel(command) => channel::run(session, command).await,
        AlertCommand::Ls(args) => ls(session, &args).await,
        AlertCommand::Silence(args) => silence(session, args).await,
    }
}

/// Changes the thresholds that are not zero, and reports all of them.
pub async fn set_thresholds(
    session: &Session,
    client: &Client,
    changes: AlertThresholds,
) -> Result<(), CliError> {
    let response = client.alerts().set_alert_thresholds(changes).await.map_err(CliError::cluster)?;
    let AlertThresholds { disk, memory, cpu, errors } = response.into_inner();
    session.printer.note(&format!("Alert thresholds: disk={disk},memory={memory},cpu={cpu},errors={errors}"));
    Ok(())
}

async fn ls(session: &Session, args: &LsArgs) -> Result<(), CliError> {
    let (listed, now_ms) = (list(session).await?, times::now_ms());
    let format = listing::Format::choose(&alerts::LISTING, args.format.as_deref(), args.quiet);
    let rows = alerts::rows(&listed.alerts, args.all, now_ms);
    session.printer.data(listing::render(&alerts::LISTING, &format, rows)?)?;
    if format.is_table() {
        for silence in &listed.silences {
            session.printer.note(&alerts::silence(silence, now_ms));
        }
    }
    Ok(())
}

async fn silence(session: &Session, args: SilenceArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let duration_ms = args.duration.and_then(|text| problems.take("--for", duration::parse_ms(&text)));
    if duration_ms == Some(0) {
        problems.add("--for", "must be above zero: use --end to end a silence");
    }
    // In the request, an empty target means everything. An unset shell variable must not have that effect.
    if args.target.as_deref() == Some("") {
        problems.add("TARGET", "is empty: specify a name, or --all");
    }
    problems.finish(())?;
    let request = SilenceAlertsRequest {
        target: args.target.unwrap_or_default(),
        duration_ms: duration_ms.unwrap_or(0),
    };
    let response =
        session.client().await?.alerts().silence_alerts(request).await.map_err(CliError::cluster)?;
    let line = if args.end {
        "Silence ended.".to_owned()
    } else {
        alerts::silence(response.get_ref(), times::now_ms())
    };
    Ok(session.printer.line(&line)?)
}

async fn list(session: &Session) -> Result<ListAlertsResponse, CliError> {
    let response = session.client().await?.alerts().list_alerts(ListAlertsRequest {}).await;
    Ok(response.map_err(CliError::cluster)?.into_inner())
}
