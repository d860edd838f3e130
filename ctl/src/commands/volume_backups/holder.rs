//! Chooses the worker that holds the backups of the cluster state, for `swarm backup holder` and `node add`.

use super::overview;
use crate::{
    client::Client,
    commands::{Session, retry::until_over},
    error::CliError,
};
use proto::wire::{SetStateHolderRequest, StateHolder};
use tonic::Status;

/// Makes a worker the holder, and waits for its first copy.
pub async fn set(session: &Session, client: &Client, node: String) -> Result<StateHolder, CliError> {
    request(client, node).await?;
    let holder = until_over(session, &mut client.clone(), async |client: &Client| {
        let holder = overview(client).await?.state_holder;
        let holder = holder.ok_or_else(|| Status::failed_precondition("the holder was removed meanwhile"))?;
        Ok((holder.copied_at.is_some() || !holder.error.is_empty()).then_some(holder))
    })
    .await?;
    if holder.error.is_empty() {
        return Ok(holder);
    }
    let message = format!("the copy to the holder failed, and will be retried: {}", holder.error);
    Err(CliError::cluster(Status::failed_precondition(message)))
}

/// Sets the holder or, with an empty name, removes it.
pub async fn request(client: &Client, node: String) -> Result<(), CliError> {
    let response = client.volume_backups().set_state_holder(SetStateHolderRequest { node }).await;
    response.map(drop).map_err(CliError::cluster)
}
