//! `stack history`.

use super::{Session, release, source};
use crate::{
    args::stack::HistoryArgs,
    error::CliError,
    output::{listing, releases, times},
};
use docker_core::words;

/// Lists the releases of a stack, the newest first.
pub async fn run(session: &Session, args: HistoryArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let all = release::list(&client, &args.stack).await.map_err(CliError::cluster)?;
    let format = listing::Format::choose(&releases::LISTING, args.format.as_deref(), args.quiet);
    let rows = all.iter().rev().map(|it| releases::row(it, format.is_table(), times::now_ms())).collect();
    session.printer.data(listing::render(&releases::LISTING, &format, rows)?)?;
    if format.is_table()
        && let Ok(source) = source::get(&client, args.stack).await
        && let Some(git) = &source.git
    {
        let (state, stack) = (words::source_state(&source), &source.stack);
        session
            .printer
            .note(&format!("{}: {state}; for its runs, see 'shoal stack source {stack}'", git.url));
    }
    Ok(())
}
