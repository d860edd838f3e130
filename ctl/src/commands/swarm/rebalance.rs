//! `swarm rebalance`.

use super::Session;
use crate::{
    args::swarm::rebalance::RebalanceArgs,
    client::Client,
    commands::retry::until_over,
    error::CliError,
    output::{listing, moves},
};
use proto::wire::{ListMovesRequest, ListMovesResponse, RebalanceRequest};
use std::pin::pin;

/// Moves tasks to nodes that have fewer, or shows which would be moved.
pub async fn run(session: &Session, args: RebalanceArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    if args.dry_run {
        return show(session, &client, args.format.as_deref()).await;
    }
    let request = RebalanceRequest { stop: args.stop };
    let begun = client.control().rebalance(request).await.map_err(CliError::cluster)?.into_inner();
    if args.detach || args.stop {
        return Ok(());
    }
    let mut interrupted = pin!(tokio::signal::ctrl_c());
    tokio::select! {
        moved = wait(session, client, begun.since) => match moved? {
            0 => session.printer.note(moves::NONE),
            1 => session.printer.note("1 task moved."),
            count => session.printer.note(&format!("{count} tasks moved.")),
        },
        signal = &mut interrupted => {
            signal.map_err(CliError::Signal)?;
            session.printer.note("shoal: stopped waiting; rebalancing continues in the background. To stop it: shoal swarm rebalance --stop");
        }
    }
    Ok(())
}

async fn show(session: &Session, client: &Client, format: Option<&str>) -> Result<(), CliError> {
    let planned = client.control().list_moves(ListMovesRequest { made_since: None }).await;
    let ListMovesResponse { moves: planned, has_more, held, .. } =
        planned.map_err(CliError::cluster)?.into_inner();
    let format = listing::Format::choose(&moves::LISTING, format, false);
    if planned.is_empty() && format.is_table() {
        session.printer.note(moves::NONE);
    } else {
        session.printer.data(listing::render(&moves::LISTING, &format, moves::rows(&planned))?)?;
    }
    if has_more {
        session.printer.note(&format!("Showing the first {} moves; more follow.", planned.len()));
    }
    for one in held {
        session.printer.note(&format!("{} is not moved: {}", one.service, one.reason));
    }
    Ok(())
}

/// Waits until nothing is left to move, and tells each move that has come to its end; says how many there were.
async fn wait(session: &Session, mut client: Client, since: i64) -> Result<usize, CliError> {
    let mut told = Vec::new();
    until_over(session, &mut client, async |client| {
        let request = ListMovesRequest { made_since: Some(since) };
        let ListMovesResponse { moves: made, goes_on, .. } =
            client.control().list_moves(request).await?.into_inner();
        for one in made.iter().filter(|one| one.done) {
            let line = moves::line(one);
            if !told.contains(&line) {
                session.printer.note(&line);
                told.push(line);
            }
        }
        Ok((!goes_on).then_some(told.len()))
    })
    .await
}
