//! Waits for a switch to encryption, or for a rotation of the WireGuard keys.

use super::Session;
use crate::{
    client::Client,
    commands::{cluster_support, retry::until_over},
    error::CliError,
    output::encryption::{self, Progress},
};
use tonic::Status;

/// Prints the progress until all nodes that are up encrypt with a current key. `is_switching` is set if this command turned
/// encryption on.
pub async fn wait(
    session: &Session,
    mut client: Client,
    is_switching: bool,
    is_rotating: bool,
) -> Result<(), CliError> {
    let mut progress = Progress::new(is_switching);
    let polling = until_over(session, &mut client, async |client| {
        let Some(status) = cluster_support::cluster(client).await?.encryption else {
            return Err(Status::aborted(
                "encryption was turned off by another client: see 'shoal swarm audit'",
            ));
        };
        progress.lines(&status).iter().for_each(|line| session.printer.note(line));
        Ok(encryption::is_complete(&status).then_some(status))
    });
    let status = tokio::select! {
        // Polling only reads, so it can stop at any point.
        status = polling => status?,
        signal = tokio::signal::ctrl_c() => {
            signal.map_err(CliError::Signal)?;
            session.printer.note("shoal: stopped waiting; the change continues in the background. Check it with: shoal status");
            return Ok(());
        }
    };
    encryption::absent_nodes(&status).for_each(|line| session.printer.warning(line));
    session.printer.note(&encryption::completion(&status, is_rotating));
    Ok(())
}
