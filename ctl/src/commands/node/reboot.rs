//! `node reboot`.

use super::{Session, own_name};
use crate::{args::node::RebootArgs, error::CliError};
use docker_core::node::hostname;
use proto::model::reboots::REBOOT_TIMEOUT;
use proto::wire::{GetClusterRequest, ListNodesRequest, Node, RebootNodesRequest, RebootRound};
use std::time::{Duration, Instant};
use tonic::Status;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a round of reboots, and waits for its end.
pub async fn run(session: &Session, args: RebootArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let mut request = RebootNodesRequest { nodes: Vec::new(), all: args.all, dry_run: args.dry_run };
    for node in &args.nodes {
        request.nodes.push(own_name::resolve(&client, node).await?);
    }
    let nodes =
        client.control().list_nodes(ListNodesRequest {}).await.map_err(CliError::cluster)?.into_inner().nodes;
    let started = client.control().reboot_nodes(request).await.map_err(CliError::cluster)?.into_inner();
    if started.pauses.is_empty() {
        session.printer.note("No service has to wait for a node.");
    }
    started.pauses.iter().for_each(|pause| session.printer.note(pause));
    if args.dry_run || args.detach {
        return Ok(());
    }
    session.printer.note("The leader continues if this command is interrupted.");
    let round = wait(session, &nodes, started.started_at).await?;
    if round.errors.is_empty() {
        return Ok(());
    }
    Err(CliError::Cluster(round.errors.into_iter().map(Status::failed_precondition).collect()))
}

/// Prints the progress of a round until it ends. The daemon that serves this command may reboot too.
async fn wait(session: &Session, nodes: &[Node], started_at: i64) -> Result<RebootRound, CliError> {
    let (mut shown, mut responded) = (RebootRound::default(), Instant::now());
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let round = match poll(session).await {
            Ok(Some(round)) if round.started_at == started_at => round,
            Ok(_) => {
                return Err(CliError::cluster(Status::aborted(
                    "another round of reboots has begun: see `shoal status`",
                )));
            }
            Err(_) if responded.elapsed() < REBOOT_TIMEOUT => continue,
            Err(error) => return Err(error),
        };
        responded = Instant::now();
        round.done.iter().skip(shown.done.len()).try_for_each(|name| session.printer.line(name))?;
        if round.ended_at.is_some() {
            return Ok(round);
        }
        if let Some(node) =
            nodes.iter().find(|it| it.id == round.current_node_id && it.id != shown.current_node_id)
        {
            session.printer.note(&format!("Rebooting {}", hostname(node)));
        }
        shown = round;
    }
}

async fn poll(session: &Session) -> Result<Option<RebootRound>, CliError> {
    let client = session.client().await?;
    Ok(client
        .control()
        .get_cluster(GetClusterRequest {})
        .await
        .map_err(CliError::cluster)?
        .into_inner()
        .reboots)
}
