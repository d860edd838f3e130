//! Waits until the cluster has recovered from the restart of a node.

use super::{UpgradeError, member::Member};
use crate::{
    client::Client,
    commands::{Session, installer::InstallError, node::is_ready},
    error::CliError,
    output::{quote, times},
};
use health::{Observed, service_name};
use proto::{
    model::{alert::DEFAULT_THRESHOLDS, edge::EDGE_SERVICE},
    wire::{
        AlertThresholds, CheckNetworksRequest, DesiredState, Incident, ListTasksRequest, Task, TaskState,
    },
};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tonic::Status;

/// It exceeds the time that a replaced proxy may take to drain its connections.
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(500);

/// Waits until a restarted daemon has resumed its membership, and unlocks its manager.
pub async fn resume(member: &mut Member, unlock_key: &str) -> Result<(), CliError> {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        match member.shell.probe().await.map_err(member.failed())?.state.as_deref() {
            Some("active") => return Ok(()),
            Some("locked") => _ = member.run("unlock the manager", &["unlock", unlock_key]).await?,
            _ => tokio::time::sleep(POLL).await,
        }
    }
    Err(member.failed()(InstallError::NotReady))
}

/// Polls until `unmet` returns no reason to wait. RPCs may fail meanwhile, because the client's manager restarts too.
pub async fn wait(
    session: &Session,
    client: &mut Client,
    subject: &str,
    unmet: impl AsyncFn(&Client) -> Result<Option<String>, Status>,
) -> Result<(), CliError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let reason = match unmet(client).await {
            Ok(None) => return Ok(()),
            Ok(Some(reason)) => reason,
            Err(status) => {
                if let Ok(reconnected) = session.client().await {
                    *client = reconnected;
                }
                status.message().to_owned()
            }
        };
        if Instant::now() >= deadline {
            return Err(UpgradeError::Unhealthy {
                subject: subject.to_owned(),
                reason: quote::escaped(&reason),
            }
            .into());
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Returns the cluster's problems.
pub async fn known_problems(client: &Client) -> Result<Vec<Incident>, Status> {
    Ok(problems(health::observe(client.channel()).await?))
}

/// Describes a problem in a line.
pub fn describe(problem: &Incident) -> String {
    quote::escaped(&format!("{}: {}", problem.name, problem.reason))
}

/// Returns why the next node cannot restart yet.
pub async fn unmet(client: &Client, id: &str, known: &[Incident]) -> Result<Option<String>, Status> {
    // A restarting node stays `Ready`. Only a response shows that it has a session again.
    let checked = client.control().check_networks(CheckNetworksRequest::default()).await?.into_inner().nodes;
    if !checked.iter().any(|node| node.node_id == id && node.silence.is_empty()) {
        return Ok(Some("it has no session with the managers".to_owned()));
    }
    let observed = health::observe(client.channel()).await?;
    if !observed.nodes.iter().any(|node| node.id == id && is_ready(node)) {
        return Ok(Some("it is not ready, or has not rejoined Raft".to_owned()));
    }
    if let Some(edge) = observed.services.iter().find(|service| service_name(service) == EDGE_SERVICE) {
        let request = ListTasksRequest {
            services: vec![edge.id.clone()],
            nodes: vec![id.to_owned()],
            ..Default::default()
        };
        if client.control().list_tasks(request).await?.get_ref().tasks.iter().any(is_changing) {
            return Ok(Some("its proxy has not been replaced".to_owned()));
        }
    }
    let is_known = |new: &Incident| {
        known.iter().any(|it| it.subject == new.subject && it.is_critical >= new.is_critical)
    };
    let new = problems(observed).into_iter().find(|problem| !is_known(problem));
    Ok(new.map(|problem| format!("the cluster has a new problem, {}", describe(&problem))))
}

/// Returns the lasting problems with their effects, without single events and without rollouts in progress.
fn problems(mut observed: Observed) -> Vec<Incident> {
    // An upgrade fills no disk, but it can install the first version that measures one.
    observed.signals.thresholds = Some(AlertThresholds {
        disk: 100,
        memory: 100,
        cpu: 100,
        ..observed.signals.thresholds.unwrap_or(DEFAULT_THRESHOLDS)
    });
    let status = health::Status::of(&observed, times::now_ms());
    let lasting: BTreeSet<String> = status.incidents().into_iter().map(|it| it.subject).collect();
    let causes = status.alerts().into_iter().filter(|it| lasting.contains(&it.subject));
    causes.flat_map(|mut cause| [std::mem::take(&mut cause.effects), vec![cause]].concat()).collect()
}

/// Returns whether a task is starting or stopping.
fn is_changing(task: &Task) -> bool {
    let state = task.status.as_ref().map(|status| status.state()).unwrap_or_default();
    state < TaskState::Running || (state == TaskState::Running && task.desired() != DesiredState::Running)
}
