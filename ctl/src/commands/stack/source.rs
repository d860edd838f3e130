//! `stack source`.

use super::Session;
use crate::{
    args::stack_sources::SourceArgs,
    client::Client,
    error::CliError,
    output::{json, quote, stack_source, times},
};
use proto::wire::{GetStackSourceRequest, StackSource};
use tonic::Status;

/// Prints a stack's source, its stored file, or the output of one run.
pub async fn run(session: &Session, args: SourceArgs) -> Result<(), CliError> {
    let source = get(&session.client().await?, args.stack).await?;
    let missing = |what: String| {
        let stack = &source.stack;
        CliError::cluster(Status::not_found(format!(
            "stack {stack} has no {what} that you may read: see 'shoal stack source {stack}'"
        )))
    };
    let text = if args.format.is_some() {
        return Ok(session.printer.data(json::indented(&stack_source::json(&source))?)?);
    } else if let Some(number) = args.run {
        let run = source.git.iter().flat_map(|git| &git.runs).find(|run| run.number == number);
        run.ok_or_else(|| missing(format!("run {number}")))?.output.clone()
    } else if args.file {
        Some(source.text.clone())
            .filter(|text| !text.is_empty())
            .ok_or_else(|| missing("stored file".to_owned()))?
    } else {
        stack_source::describe(&source, times::now_ms())
    };
    Ok(session.printer.data(quote::escaped_lines(&text))?)
}

/// Fetches a source with all its runs.
pub(super) async fn get(client: &Client, stack: String) -> Result<StackSource, CliError> {
    let request = GetStackSourceRequest { stack, first_run: 0 };
    Ok(client.sources().get_stack_source(request).await.map_err(CliError::cluster)?.into_inner())
}
