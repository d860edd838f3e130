//! Waits for a switch to encryption, or for a rotation of the WireGuard keys.

use super::Session;
use crate::{
    client::Client,
    commands::confirmation,
    commands::{cluster_support, retry::until_over},
    error::CliError,
    output::encryption::{self, Progress},
};
use proto::{
    model::Problems,
    wire::{Cluster, ClusterSpec, DataPathSpec},
};
use std::io::IsTerminal;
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

/// Returns whether a cluster whose traffic is in clear is to encrypt it; `None` if that is decided already.
pub fn choose(session: &Session, cluster: &Cluster, given: Option<bool>) -> Result<Option<bool>, CliError> {
    let path = data_path(cluster);
    if given.is_some() || path.encrypted || path.is_encryption_declined {
        return Ok(given);
    }
    if !std::io::stdin().is_terminal() {
        let message = "traffic between nodes is in clear: pass --encrypt to switch to WireGuard, or --encrypt=false to keep it so";
        return Err(Problems::one("--finalize", message).into());
    }
    Ok(Some(confirmation::offer(
        &session.printer,
        "Traffic between nodes is in clear. Encrypt it with WireGuard?",
    )?))
}

/// Stores that choice, and waits for a switch.
pub async fn apply(
    session: &Session,
    client: &Client,
    cluster: &Cluster,
    encrypt: bool,
) -> Result<(), CliError> {
    let is_switching = encrypt && cluster.encryption.is_none();
    if is_switching {
        session.printer.note(&encryption::port_notice(&data_path(cluster)));
    }
    super::update::change(client, |cluster| {
        let path =
            DataPathSpec { encrypted: encrypt, is_encryption_declined: !encrypt, ..data_path(cluster) };
        ClusterSpec { data_path: Some(path), ..cluster.spec.clone().unwrap_or_default() }
    })
    .await?;
    if is_switching { wait(session, client.clone(), true, false).await } else { Ok(()) }
}

fn data_path(cluster: &Cluster) -> DataPathSpec {
    cluster.spec.as_ref().and_then(|spec| spec.data_path).unwrap_or_default()
}
