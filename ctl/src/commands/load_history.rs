//! `stats --since`.

use super::Session;
use crate::{
    args::views::StatsArgs,
    error::CliError,
    output::{
        listing::{self, Format},
        load_history, quote, times,
    },
    parse::since,
};
use proto::{
    model::{
        Problems,
        load::{DEFAULT_POINTS, RETENTION_MS},
    },
    wire::LoadHistoryRequest,
};

/// The rows per series in a table, which fit a terminal.
const TABLE_POINTS: u32 = 24;

/// Prints the load history of nodes, services or routes.
pub async fn run(session: &Session, args: StatsArgs) -> Result<(), CliError> {
    let (now, mut problems) = (times::now_ms(), Problems::default());
    let since = args.since.and_then(|text| problems.take("--since", since::parse_ms(&text, now)));
    let mut request = problems.finish(LoadHistoryRequest {
        since: since.unwrap_or_default(),
        node: args.node.unwrap_or_default(),
        services: args.targets,
        host: args.route.unwrap_or_default(),
        ..Default::default()
    })?;
    let columns = load_history::listing(&request);
    let format = Format::choose(&columns, args.format.as_deref(), false);
    // Reports an invalid template before connecting.
    listing::render(&columns, &format, Vec::new())?;
    request.points = if format.is_table() { TABLE_POINTS } else { DEFAULT_POINTS };
    if request.since < now - RETENTION_MS {
        session.printer.note("shoal: warning: load history is kept for only 7 days");
    }
    let response = session.client().await?.monitoring().get_load_history(request).await;
    let history = response.map_err(CliError::cluster)?.into_inner();
    session.printer.data(listing::render(&columns, &format, load_history::rows(&history))?)?;
    if !history.missing_nodes.is_empty() {
        session.printer.note(&format!(
            "shoal: warning: the result lacks nodes that are down, too old or did not respond: {}; see 'shoal node ls'",
            quote::escaped(&history.missing_nodes.join(", "))
        ));
    } else if history.series.is_empty() {
        session.printer.note("No load was recorded for this selection and time range.");
    }
    Ok(())
}
