//! `stack ls`.

use super::Session;
use crate::{
    args::stack::LsArgs,
    error::CliError,
    output::{listing, stacks, times},
    parse::filters,
};
use proto::wire::ListStacksRequest;

/// Lists stacks.
pub async fn run(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, stacks::FILTERS, |_, _| {})?;
    let client = session.client().await?;
    let mut control = client.control();
    let listed =
        tokio::try_join!(control.list_stacks(ListStacksRequest {}), health::stack_sources(client.channel()));
    let (all, sources) = listed.map_err(CliError::cluster)?;
    let format = listing::Format::choose(&stacks::LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = stacks::rows(all.into_inner().stacks, &sources, &filters, times::now_ms());
    Ok(session.printer.data(listing::render(&stacks::LISTING, &format, rows)?)?)
}
