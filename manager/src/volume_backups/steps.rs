//! Runs one step on a node, through its cluster port.

use super::grants::{Grant, Grants, repositories};
use crate::{consensus::store::Store, images::Images};
use futures::future::BoxFuture;
use manager_core::{
    images::{access::is_manager, replication::is_up},
    state::State,
};
use pki::{Credentials, Peer};
use proto::{
    model::NodeId,
    wire::{
        RepositoryStep, ResticRepository, VolumePeer, VolumeStep, VolumeStepEvent, VolumeStepProgress,
        VolumeStepResult, repository_step,
        restic_repository::Location,
        volume_agent_client::VolumeAgentClient,
        volume_step::{Kind, Probe},
        volume_step_event::Kind as Event,
    },
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, Streaming};

/// The interval of pings. A node that is busy with I/O has twice as long to respond.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// How long a node has to accept a step. It needs a session first, which takes a moment after an election or a restart.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const START_RETRY_DELAY: Duration = Duration::from_millis(250);
/// The longest time without an event, for a step that is short or reports its progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The same for dumps, pulls and restic, which may be silent. The node detects stalls of the last two.
const BULK_STALL_TIMEOUT: Duration = Duration::from_secs(12 * 3600);

/// The leader's client for the nodes' `VolumeAgent` service. Clones share the grants.
#[derive(Clone)]
pub(crate) struct Steps {
    store: Store,
    credentials: Credentials,
    pub(super) images: Images,
    pub(crate) grants: Grants,
}

/// A running step. Dropping it cancels the step, and ends its grants.
pub(super) struct RunningStep {
    store: Store,
    node: NodeId,
    /// The node that runs it, and those that it connects to.
    involved: Vec<NodeId>,
    events: Streaming<VolumeStepEvent>,
    stall_timeout: Duration,
    _grants: Vec<Arc<Grant>>,
}

impl Steps {
    pub(crate) fn new(store: Store, credentials: Credentials, images: Images) -> Self {
        Self { store, credentials, images, grants: Grants::default() }
    }

    /// Returns this manager's node.
    pub(crate) fn me(&self) -> NodeId {
        self.credentials.identity().node
    }

    /// Returns the address of a node that is up.
    pub(super) fn peer(&self, node: NodeId) -> Result<VolumePeer, Status> {
        let state = self.store.latest();
        let addr = self.images.addr_of(&state, node).filter(|_| is_up(&state, node));
        let addr = addr.ok_or_else(|| down(&state, node))?;
        Ok(VolumePeer { node_id: node.to_string(), addr, hostname: hostname(&state, node) })
    }

    /// Runs a step that belongs to no operation. Errors keep the node's code, and name the node.
    pub(crate) fn run(&self, node: NodeId, kind: Kind) -> BoxFuture<'_, Result<VolumeStepResult, Status>> {
        let step = VolumeStep { operation: String::new(), kind: Some(kind) };
        Box::pin(async move { self.start(node, step).await?.finish(&|_| {}).await })
    }

    pub(super) fn probe(
        &self,
        node: NodeId,
        volumes: Vec<String>,
    ) -> BoxFuture<'_, Result<VolumeStepResult, Status>> {
        self.run(node, Kind::Probe(Probe { volumes }))
    }

    /// Makes a holder delete a repository, which needs no password.
    pub(super) async fn delete_repository(&self, holder: NodeId, path: String) -> Result<(), Status> {
        let location = Some(Location::Holder(self.peer(holder)?));
        let repository = ResticRepository { path, password: String::new(), location };
        let delete = repository_step::Kind::Delete(repository_step::Delete {});
        self.run(holder, repository_step(repository, delete)).await.map(drop)
    }

    pub(super) async fn start(&self, node: NodeId, step: VolumeStep) -> Result<RunningStep, Status> {
        let involved = involved(&self.store.latest(), node, &step)?;
        let grants = self.grants.issue(node, &step);
        let deadline = Instant::now() + START_TIMEOUT;
        let events = loop {
            let VolumePeer { addr, hostname, .. } = self.peer(node)?;
            let status = match self.call(node, &addr, step.clone()).await {
                Ok(events) => break events,
                Err(status) => status,
            };
            match status.code() {
                Code::Unavailable if Instant::now() < deadline => sleep(START_RETRY_DELAY).await,
                Code::Unavailable => {
                    return Err(Status::unavailable(format!(
                        "cannot reach node {hostname} at {addr}: {}; check that its daemon runs, and that the \
                         other nodes can connect to this port",
                        status.message()
                    )));
                }
                _ => return Err(on_node(&hostname, &status)),
            }
        };
        let (store, stall_timeout) = (self.store.clone(), stall_timeout(&step));
        Ok(RunningStep { store, node, involved, events, stall_timeout, _grants: grants })
    }

    async fn call(
        &self,
        node: NodeId,
        addr: &str,
        step: VolumeStep,
    ) -> Result<Streaming<VolumeStepEvent>, Status> {
        let channel = pki::patient_channel(addr, Peer::Node(node), &self.credentials, KEEPALIVE)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let mut client = VolumeAgentClient::new(channel);
        let response = timeout(START_TIMEOUT * 2, client.run_volume_step(step)).await;
        Ok(response.map_err(|_| Status::unavailable("it did not respond"))??.into_inner())
    }
}

impl RunningStep {
    /// Returns the next event. Fails if the step stalls, or if one of its nodes goes down.
    pub(super) async fn next(&mut self) -> Result<Event, Status> {
        let received = tokio::select! {
            biased;
            received = timeout(self.stall_timeout, self.events.message()) => received,
            // The step ends, so no event is needed any more.
            status = any_down(&self.store, &self.involved) => return Err(status),
        };
        let status = match received {
            Ok(Ok(Some(VolumeStepEvent { kind: Some(event) }))) => return Ok(event),
            Ok(Ok(_)) => Status::unavailable("the step ended without a result"),
            // Only transport errors have a source.
            Ok(Err(status)) if std::error::Error::source(&status).is_some() => {
                Status::unavailable("the connection was lost: check that its daemon runs")
            }
            Ok(Err(status)) => status,
            Err(_) => Status::deadline_exceeded(format!(
                "no progress for {} minutes: check the node's disk and network",
                self.stall_timeout.as_secs() / 60
            )),
        };
        Err(on_node(&hostname(&self.store.latest(), self.node), &status))
    }

    /// Waits until a capture with a barrier has frozen its writers.
    pub(super) async fn frozen(&mut self) -> Result<(), Status> {
        match self.next().await? {
            Event::Frozen(_) => Ok(()),
            _ => Err(on_node(
                &hostname(&self.store.latest(), self.node),
                &Status::failed_precondition("it cannot freeze together with other nodes: upgrade it"),
            )),
        }
    }

    /// Waits for the result.
    pub(super) async fn finish(
        mut self,
        report: &(dyn Fn(VolumeStepProgress) + Sync),
    ) -> Result<VolumeStepResult, Status> {
        loop {
            match self.next().await? {
                Event::Progress(progress) => report(progress),
                Event::Data(_) | Event::Frozen(_) => {
                    return Err(Status::internal("a step sent an unexpected event"));
                }
                Event::Result(result) => return Ok(result),
            }
        }
    }
}

pub(super) fn repository_step(repository: ResticRepository, kind: repository_step::Kind) -> Kind {
    Kind::Repository(RepositoryStep { repository: Some(repository), kind: Some(kind) })
}

/// Returns a node's hostname, or its ID if it has none or was removed.
pub(super) fn hostname(state: &State, id: NodeId) -> String {
    let description = state.node(id).and_then(|node| node.description.as_ref());
    description.map_or_else(|| id.to_string(), |description| description.hostname.clone())
}

/// Returns the nodes that a step depends on. Rejects a step that would send the bucket's credentials to a worker.
fn involved(state: &State, node: NodeId, step: &VolumeStep) -> Result<Vec<NodeId>, Status> {
    let mut peers: Vec<&VolumePeer> = Vec::new();
    for (repository, _) in repositories(step) {
        match &repository.location {
            Some(Location::Holder(holder)) => peers.push(holder),
            _ if is_manager(state, node) => {}
            _ => {
                let hostname = hostname(state, node);
                return Err(Status::aborted(format!("node {hostname} is no longer a manager: try again")));
            }
        }
    }
    if let Some(Kind::Transfer(transfer)) = &step.kind {
        peers.extend(&transfer.to);
    }
    Ok(peers.iter().filter_map(|peer| peer.node_id.parse().ok()).chain([node]).collect())
}

fn stall_timeout(step: &VolumeStep) -> Duration {
    match &step.kind {
        Some(Kind::Exec(exec)) if exec.dump_volume.is_empty() => STALL_TIMEOUT,
        Some(Kind::Commit(commit)) if commit.in_place => BULK_STALL_TIMEOUT,
        Some(Kind::Exec(_) | Kind::Pull(_) | Kind::Backup(_) | Kind::Restore(_) | Kind::Repository(_)) => {
            BULK_STALL_TIMEOUT
        }
        _ => STALL_TIMEOUT,
    }
}

/// Waits until one of the nodes is down or removed.
async fn any_down(store: &Store, nodes: &[NodeId]) -> Status {
    let mut changes = store.cluster_changes();
    loop {
        changes.mark_unchanged();
        if let Some(node) = nodes.iter().find(|node| !is_up(&store.latest(), **node)) {
            return down(&store.latest(), *node);
        }
        if changes.changed().await.is_err() {
            return Status::unavailable("this manager is stopping");
        }
    }
}

fn down(state: &State, node: NodeId) -> Status {
    let condition = if state.node(node).is_some() { "is down" } else { "was removed" };
    Status::unavailable(format!("node {} {condition}: see `shoal node ls`", hostname(state, node)))
}

fn on_node(hostname: &str, status: &Status) -> Status {
    Status::new(status.code(), format!("node {hostname}: {}", status.message()))
}
