//! `shoal route logs`.

use super::{
    Session,
    log_search::LogSearch,
    service::logs::{self, Wanted},
};
use crate::{
    args::route::RouteLogsArgs,
    error::CliError,
    output::{access_log, times},
};
use proto::{
    model::{
        Problems,
        access_log::{Filter, FilterError},
    },
    wire::{LogOptions, RequestFilter, SearchLogsRequest},
};

/// Prints the selected requests of all proxies.
pub async fn run(session: &Session, args: RouteLogsArgs) -> Result<(), CliError> {
    let request = request(&args)?;
    let mut search = LogSearch::open(session, &session.client().await?, request).await?;
    let mut is_empty = true;
    while let Some(batch) = search.next().await? {
        let text: String =
            batch.lines.iter().filter_map(|line| access_log::line(&line.data, args.format)).collect();
        is_empty &= text.is_empty();
        session.printer.data(text)?;
    }
    if is_empty {
        session.printer.note("No logged request matches; 'shoal route ls' lists the hosts.");
    }
    Ok(())
}

fn request(args: &RouteLogsArgs) -> Result<SearchLogsRequest, Problems> {
    let wanted = Wanted {
        follow: args.follow,
        tail: &args.tail,
        since: args.since.as_deref(),
        until: args.until.as_deref(),
    };
    let options = logs::options(wanted, times::now_ms())?;
    let filter =
        RequestFilter { host: args.host.clone().unwrap_or_default(), statuses: args.statuses.clone() };
    let mut problems = Problems::default();
    if let Err(error) = Filter::new(&filter, &[]) {
        let option = match error {
            FilterError::Host(_) => "HOST",
            FilterError::Status(_) => "--status",
        };
        problems.add(option, error.to_string());
    }
    problems.finish(SearchLogsRequest {
        requests: Some(filter),
        options: Some(LogOptions { stderr: false, ..options }),
        grep: args.grep.clone().unwrap_or_default(),
        last: options.tail,
        ..Default::default()
    })
}
