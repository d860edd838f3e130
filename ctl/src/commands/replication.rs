//! Sets replication policies, and waits for conversions and switchovers.

use super::{Session, retry};
use crate::{
    client::Client,
    error::CliError,
    output::{quote, replication::Goal, screen},
    printer::Printer,
};
use proto::wire::{
    ListReplicatedVolumesRequest, ListReplicatedVolumesResponse, ReplicatedVolume, SetReplicationRequest,
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tonic::Status;

/// How long a volume may have a problem before a wait fails. It outlasts an election or a daemon's restart.
const PROBLEM_TIMEOUT: Duration = Duration::from_secs(60);

/// Lists the volumes that are replicated, or should be.
pub async fn list(client: &Client) -> Result<ListReplicatedVolumesResponse, Status> {
    Ok(client.replication().list_replicated_volumes(ListReplicatedVolumesRequest {}).await?.into_inner())
}

/// Sets a volume's policy, or the default if `volume` is empty, to `on`, `off` or `default`. Returns the goal to wait for.
pub async fn set(session: &Session, client: &Client, volume: &str, policy: &str) -> Result<Goal, CliError> {
    let enabled = (policy != "default").then_some(policy == "on");
    let request = SetReplicationRequest { volume: volume.to_owned(), enabled };
    let response =
        client.replication().set_replication(request).await.map_err(CliError::cluster)?.into_inner();
    response.warnings.iter().for_each(|warning| session.printer.warning(warning));
    let listed =
        retry::until_over(session, &mut client.clone(), async |client: &Client| list(client).await.map(Some))
            .await?;
    let mut volumes = response.volumes;
    if !enabled.unwrap_or(listed.default_enabled) {
        return Ok(Goal::Plain(volumes));
    }
    // A repeated command starts nothing, but must not succeed before the first would have.
    let is_addressed =
        |it: &ReplicatedVolume| it.name == volume || (volume.is_empty() && !it.group_id.is_empty());
    volumes.extend(listed.volumes.into_iter().filter(is_addressed).map(|it| it.name));
    Ok(Goal::InSync { volumes, required: Vec::new() })
}

/// Runs [`wait`] until Ctrl-C, which from then on no longer kills the process.
pub async fn wait_or_cancel(
    session: &Session,
    client: &mut Client,
    goal: &Goal,
    quiet: bool,
) -> Result<bool, CliError> {
    // Waiting only reads, so it can be dropped at any point.
    tokio::select! {
        waited = Box::pin(wait(session, client, goal, quiet)) => waited,
        Ok(()) = tokio::signal::ctrl_c() => {
            Err(CliError::Canceled("the conversion continues: see 'shoal volume ls --cluster'".to_owned()))
        }
    }
}

/// Shows the progress until a goal is reached or a problem persists. Returns whether it had to wait.
pub async fn wait(
    session: &Session,
    client: &mut Client,
    goal: &Goal,
    quiet: bool,
) -> Result<bool, CliError> {
    let mut shown: Vec<String> = Vec::new();
    let mut problem_since: BTreeMap<String, Instant> = BTreeMap::new();
    let mut has_waited = false;
    retry::until_over(session, client, async |client: &Client| {
        let outstanding = goal.outstanding(&list(client).await?.volumes);
        if !quiet {
            let lines =
                outstanding.iter().map(|it| quote::escaped(&format!("volume {}: {}", it.name, it.state)));
            shown = show(&session.printer, &shown, lines.collect());
        }
        problem_since.retain(|name, _| outstanding.iter().any(|it| it.name == *name && it.problem.is_some()));
        for volume in &outstanding {
            let Some(problem) = &volume.problem else { continue };
            if problem_since.entry(volume.name.clone()).or_insert_with(Instant::now).elapsed()
                > PROBLEM_TIMEOUT
            {
                return Err(Status::aborted(goal.failure(&volume.name, problem)));
            }
        }
        has_waited |= !outstanding.is_empty();
        Ok(outstanding.is_empty().then_some(()))
    })
    .await?;
    if has_waited && !quiet {
        session.printer.note(match goal {
            Goal::InSync { .. } => "Replicated volumes are in sync",
            Goal::Plain(_) => "The volumes are no longer replicated",
            Goal::Drained(_) => "Replicated volumes have switched to their standbys",
        });
    }
    Ok(has_waited)
}

/// Redraws the lines on a terminal, and prints the new ones elsewhere. Returns those that are shown.
fn show(printer: &Printer, shown: &[String], lines: Vec<String>) -> Vec<String> {
    let Some([width, height]) = printer.drawing_size() else {
        lines.iter().filter(|line| !shown.contains(line)).for_each(|line| printer.note(line));
        return lines;
    };
    let fitted = Vec::from_iter(lines.iter().take(height - 1).map(|line| quote::shorten(line, width)));
    printer.aside(screen::redraw(shown.len(), &fitted));
    fitted
}
