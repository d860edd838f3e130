//! `stack history`.

use super::{Session, release};
use crate::{
    args::stack::HistoryArgs,
    error::CliError,
    output::{listing, releases, times},
};

/// Lists the releases of a stack, the newest first.
pub async fn run(session: &Session, args: HistoryArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    release::require_support(&client, "stack history").await?;
    let all = release::list(&client, &args.stack).await.map_err(CliError::cluster)?;
    let format = listing::Format::choose(&releases::LISTING, args.format.as_deref(), args.quiet);
    let rows = all.iter().rev().map(|it| releases::row(it, format.is_table(), times::now_ms())).collect();
    Ok(session.printer.data(listing::render(&releases::LISTING, &format, rows)?)?)
}
