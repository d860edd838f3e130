//! `status`: fetches what the health summary needs, and prints it.

use super::{Session, inspection};
use crate::{args::status::StatusArgs, client::Client, error::CliError, output::times};
use health::Status;
use proto::wire::{InfoRequest, Role};
use std::error::Error;
use tonic::Code;

/// Prints the cluster's health, and fails if anything is wrong.
pub async fn run(session: &Session, args: StatusArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let status = match health::observe_with_forecast(client.channel()).await {
        Ok(observed) => Status::of(&observed, times::now_ms()),
        Err(error) if is_unavailable(&error) && is_manager(session, &client).await => {
            Status::without_quorum(error.message())
        }
        Err(error) => return Err(CliError::cluster(error)),
    };
    match args.format.as_deref() {
        None if args.node_loss => session.printer.data(format!("{status:#}"))?,
        None => session.printer.data(status.to_string())?,
        format => inspection::print(session, &[&status], format)?,
    }
    if status.healthy { Ok(()) } else { Err(CliError::Unhealthy) }
}

/// Whether the daemon itself responded with `Unavailable`. A broken connection has the same code, and a source.
fn is_unavailable(error: &tonic::Status) -> bool {
    error.code() == Code::Unavailable && error.source().is_none()
}

/// Whether the daemon is a running manager. Other nodes fail RPCs for reasons unrelated to quorum.
async fn is_manager(session: &Session, client: &Client) -> bool {
    if session.host.is_cluster() {
        return true;
    }
    let info = client.node().info(InfoRequest::default()).await;
    info.is_ok_and(|info| info.get_ref().state == "active" && info.get_ref().role() == Role::Manager)
}
