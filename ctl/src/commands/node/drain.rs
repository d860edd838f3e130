//! `node drain`.

use super::{Session, data, own_name, switchover, update};
use crate::{
    args::node::{DrainArgs, UpdateArgs},
    client::Client,
    commands::{retry, several::Refusals, volume_backups::operation::Operations},
    error::CliError,
    output::drains,
};
use health::quote;
use proto::wire::{GetNodeRequest, ListNodeDataRequest, ListTasksRequest, NodeState, Task};
use std::time::{Duration, Instant};
use tonic::{Code, Status};

/// How often it is looked what is left on a node.
const LOOK_EVERY: Duration = Duration::from_millis(300);
/// After how long without a change it is told what the tasks that are left wait for.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Each poll makes the leader query the node.
const SNAPSHOT_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Drains nodes, and waits until their tasks and snapshots are elsewhere.
pub async fn run(session: &Session, args: DrainArgs) -> Result<(), CliError> {
    // It takes a deadline back that was given before.
    let change = UpdateArgs {
        availability: Some("drain".into()),
        drain_deadline: Some(args.deadline.unwrap_or_else(|| "0s".into())),
        ..UpdateArgs::default()
    };
    update::check(&change)?;
    let client = session.client().await?;
    if !args.keep_volumes && has_data(&client, &args.nodes).await? {
        return Box::pin(drain_with_volumes(session, &args.nodes, &change, args.detach)).await;
    }
    let mut refusals = Refusals::default();
    let mut drained = Vec::new();
    for node in &args.nodes {
        if refusals.take(update::carry_out(session, &client, node, &change).await)?.is_some() {
            drained.push(node);
        }
    }
    for node in drained {
        if !args.detach {
            wait(session, &client, node).await?;
        }
        session.printer.line(node)?;
    }
    refusals.finish()
}

/// Returns whether services need data on the nodes, and fails if a drain cannot move some of it.
async fn has_data(client: &Client, nodes: &[String]) -> Result<bool, CliError> {
    let mut is_any = false;
    for node in nodes {
        let request = ListNodeDataRequest { node: own_name::resolve(client, node).await? };
        let data = match switchover::remaining_data(client, request).await {
            // The drain itself reports these.
            Err(status)
                if matches!(
                    status.code(),
                    Code::NotFound | Code::InvalidArgument | Code::PermissionDenied
                ) =>
            {
                continue;
            }
            listed => listed.map_err(CliError::cluster)?.data,
        };
        if let Some(fixed) = data.iter().find(|it| !it.services.is_empty() && !data::is_used_volume(it)) {
            let (name, services) = (quote::one_line(&fixed.name), fixed.services.join(", "));
            return Err(CliError::cluster(Status::failed_precondition(format!(
                "cannot drain node {node}: {services} would wait for {name}, which may be large and so moves only by name: run \
                 `shoal volume move {name} NODE` first, or leave the data there with --keep-volumes"
            ))));
        }
        is_any |= data.iter().any(data::is_used_volume);
    }
    Ok(is_any)
}

/// Empties one node at a time. Its volumes move first, because a drain would stop their services for the whole copy.
async fn drain_with_volumes(
    session: &Session,
    nodes: &[String],
    change: &UpdateArgs,
    detaches: bool,
) -> Result<(), CliError> {
    let mut operations = Operations::connect(session).await?;
    for node in nodes {
        move_volumes(session, &mut operations, node).await.inspect_err(|_| {
            session.printer.note(&format!(
                "Node {node} was not drained. To leave its volumes there, add --keep-volumes"
            ));
        })?;
        update::carry_out(session, &operations.client, node, change).await?;
        // Waiting only reads.
        tokio::select! {
            emptied = async { if detaches { Ok(()) } else { wait(session, &operations.client, node).await } } => emptied?,
            _ = operations.interrupts.recv() => {
                return Err(CliError::Canceled(format!("node {node} continues to drain: see 'shoal node ps {node}'")));
            }
        }
        session.printer.line(node)?;
    }
    Ok(())
}

/// Moves the volumes that services would otherwise wait for.
async fn move_volumes(
    session: &Session,
    operations: &mut Operations<'_>,
    node: &str,
) -> Result<(), CliError> {
    let request = ListNodeDataRequest { node: own_name::resolve(&operations.client, node).await? };
    let data = retry::until_over(session, &mut operations.client, async |client: &Client| {
        Ok(Some(switchover::remaining_data(client, request.clone()).await?.data))
    })
    .await?;
    let mut moved: Vec<String> = Vec::new();
    for volume in data.into_iter().filter(data::is_used_volume) {
        // Volumes that are mounted together move together.
        if !moved.contains(&volume.name) {
            let operation =
                operations.relocate(&volume.name, Some(request.node.clone()), String::new()).await?;
            moved.extend(operation.volumes);
        }
    }
    Ok(())
}

/// Waits until a node can be removed.
async fn wait(session: &Session, client: &Client, node: &str) -> Result<(), CliError> {
    let mut client = client.clone();
    Box::pin(switchover::wait(session, &mut client, node)).await?;
    wait_for_tasks(session, &client, node).await?;
    wait_for_snapshots(session, client, node).await
}

/// Waits while the leader copies the snapshots that only a node holds, and warns about those that remain.
async fn wait_for_snapshots(session: &Session, mut client: Client, node: &str) -> Result<(), CliError> {
    let request = ListNodeDataRequest { node: own_name::resolve(&client, node).await? };
    let mut is_announced = false;
    loop {
        let snapshots = retry::until_over(session, &mut client, async |client: &Client| {
            Ok(Some(client.inventory().list_node_data(request.clone()).await?.into_inner().snapshots))
        })
        .await?;
        if !snapshots.iter().any(|it| it.is_copying) {
            if let Some(remaining) = data::describe_snapshots(node, &snapshots) {
                session.printer.warning(&format!(
                    "{remaining}: before you remove it, add a node or a bucket, and check 'shoal status'"
                ));
            }
            return Ok(());
        }
        if !std::mem::replace(&mut is_announced, true) {
            session.printer.note(&format!("Copying snapshots from node {node}"));
        }
        tokio::time::sleep(SNAPSHOT_POLL_INTERVAL).await;
    }
}

/// Waits until a node has no task, and shows the progress. A node that is down cannot report that its tasks have stopped.
async fn wait_for_tasks(session: &Session, client: &Client, node: &str) -> Result<(), CliError> {
    let name = own_name::resolve(client, node).await?;
    let (mut before, mut changed, mut is_explained) = (0, Instant::now(), false);
    loop {
        let on_node = ListTasksRequest { nodes: vec![name.clone()], ..Default::default() };
        let left = drains::left(tasks(client, on_node).await?);
        if left.is_empty() {
            return Ok(());
        }
        if before != left.len() {
            session.printer.note(&drains::count(node, left.len()));
            (before, changed, is_explained) = (left.len(), Instant::now(), false);
        } else if changed.elapsed() > SILENCE_MAX {
            if drains::are_stopping(&left) && is_down(client, &name).await? {
                session.printer.note(&drains::out_of_reach(node));
                return Ok(());
            }
            if !is_explained {
                let services = left.iter().map(|task| task.service_id.clone()).collect();
                let all = tasks(client, ListTasksRequest { services, ..Default::default() }).await?;
                session.printer.note(&drains::reasons(&left, &all));
                is_explained = true;
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

async fn is_down(client: &Client, node: &str) -> Result<bool, CliError> {
    let request = GetNodeRequest { node: node.to_owned() };
    let found = client.control().get_node(request).await.map_err(CliError::cluster)?.into_inner();
    Ok(found.status.unwrap_or_default().state() == NodeState::Down)
}

async fn tasks(client: &Client, request: ListTasksRequest) -> Result<Vec<Task>, CliError> {
    let answer = client.control().list_tasks(request).await.map_err(CliError::cluster)?;
    Ok(answer.into_inner().tasks)
}
