//! `stack logs`.

use super::Session;
use crate::{args::stack::StackLogsArgs, commands::service::logs, error::CliError};
use proto::wire::GetStackRequest;

/// Prints the logs of all services of a stack.
pub async fn run(session: &Session, args: StackLogsArgs) -> Result<(), CliError> {
    let (options, style) = logs::parse(&args.logs)?;
    let client = session.client().await?;
    let request = GetStackRequest { stack: args.logs.target };
    let stack = client.control().get_stack(request).await.map_err(CliError::cluster)?.into_inner();
    logs::show_all(session, &client, stack.service_ids, options, style).await
}
