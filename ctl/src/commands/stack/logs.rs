//! `stack logs`.

use super::Session;
use crate::{args::stack::StackLogsArgs, commands::service::logs, error::CliError};
use proto::wire::SearchLogsRequest;

/// Prints the logs of all services of a stack.
pub async fn run(session: &Session, args: StackLogsArgs) -> Result<(), CliError> {
    let target = SearchLogsRequest { stack: args.logs.target.clone(), ..Default::default() };
    logs::search(session, &args.logs, target).await
}
