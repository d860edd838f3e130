//! `swarm unlock`.

use super::Session;
use crate::{error::CliError, terminal};
use proto::wire::{InfoRequest, UnlockRequest};

/// Unlocks this node's manager with the key that is typed, or comes by a pipe. It is no argument, which other users of the
/// machine could see.
pub async fn run(session: &Session) -> Result<(), CliError> {
    let mut node = session.client().await?.node();
    let info = node.info(InfoRequest::default()).await.map_err(CliError::node)?.into_inner();
    if ["active", "inactive"].contains(&info.state.as_str()) {
        return Err(CliError::NotHere("this node is not locked".into()));
    }
    session.printer.aside("Please enter unlock key: ");
    let key = terminal::read_hidden().map_err(CliError::Stdin)?.trim().to_owned();
    session.printer.note("");
    node.unlock(UnlockRequest { key }).await.map_err(CliError::node)?;
    Ok(())
}
