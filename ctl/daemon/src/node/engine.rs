//! The node's agent, in a cluster or outside one.
//!
//! Outside a cluster the *standalone agent* runs without sessions. It starts at the first RPC that needs it, or with the
//! daemon if there is a task store. Entering or leaving a cluster replaces the agent; containers keep running.

use super::{Node, NodeError, POLL_INTERVAL, Standing, agent::Agent};
use crate::identity::IdentityError;
use proto::{error_chain::full_chain, model::NodeId};
use std::{
    mem,
    sync::{Mutex, MutexGuard, PoisonError, atomic::AtomicBool},
    time::Duration,
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::error;
use worker::{InstalledPlugins, OwnEvents};

/// How long an RPC waits for a change of membership. Leaving takes as long as the grace periods of the service tasks.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);

/// The state that outlives each agent of a daemon.
pub(super) struct Engine {
    /// Held while the standalone agent starts or stops, and while the node enters or leaves a cluster. Taken after the
    /// node's membership lock.
    pub switch: tokio::sync::Mutex<()>,
    /// Whether an agent has run in this process.
    pub has_run: AtomicBool,
    /// The engine ID of a node that has neither a stored one nor a node ID.
    pub default_id: NodeId,
    stopping: CancellationToken,
    standalone: Mutex<Standalone>,
    events: OwnEvents,
}

/// The state of the standalone agent.
#[derive(Default)]
enum Standalone {
    #[default]
    Stopped,
    Running(Box<Agent>),
    FailedToStart,
}

impl Engine {
    pub(super) fn new() -> Self {
        Self {
            switch: tokio::sync::Mutex::default(),
            has_run: AtomicBool::new(false),
            default_id: manager::clock::new_id(),
            stopping: CancellationToken::new(),
            standalone: Mutex::default(),
            events: OwnEvents::default(),
        }
    }

    /// Whether the last attempt to start the standalone agent has failed.
    pub(super) fn has_failed_to_start(&self) -> bool {
        matches!(*self.standalone(), Standalone::FailedToStart)
    }

    /// Records that the standalone agent, which must not run, cannot start yet.
    pub(super) fn set_failed_to_start(&self) {
        *self.standalone() = Standalone::FailedToStart;
    }

    fn standalone_agent(&self) -> Option<Agent> {
        match &*self.standalone() {
            Standalone::Running(agent) => Some(Agent::clone(agent)),
            Standalone::Stopped | Standalone::FailedToStart => None,
        }
    }

    fn standalone(&self) -> MutexGuard<'_, Standalone> {
        self.standalone.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Node {
    /// Returns the agent. Starts the standalone one if necessary, and waits while the node enters or leaves a cluster.
    pub async fn engine(&self) -> Result<Agent, Status> {
        self.await_engine(true).await?.ok_or_else(changing)
    }

    /// Like [`Self::engine`], but returns `None` instead of starting an agent that would have nothing to manage.
    pub async fn existing_engine(&self) -> Result<Option<Agent>, Status> {
        self.await_engine(false).await
    }

    /// Returns the agent if one runs, without waiting.
    pub fn running_engine(&self) -> Option<Agent> {
        let of_cluster = self.active().as_ref().map(|active| active.parts.agent.clone());
        of_cluster.or_else(|| self.engine.standalone_agent())
    }

    /// Returns the log of the events of this node's containers, images, volumes and local networks.
    pub fn events(&self) -> &OwnEvents {
        &self.engine.events
    }

    /// Returns the token that the daemon cancels when it starts to shut down. No standalone agent starts after that.
    pub(crate) fn stopping(&self) -> &CancellationToken {
        &self.engine.stopping
    }

    /// Returns the engine ID, for display.
    pub fn engine_id(&self) -> NodeId {
        self.known_engine_id().unwrap_or(self.engine.default_id)
    }

    /// Returns the stored engine ID, or else the node ID, as far as their files are readable.
    pub(super) fn known_engine_id(&self) -> Option<NodeId> {
        let stored = self.engine_id_file.read().ok().flatten();
        stored.or_else(|| Some(self.identity.membership().ok()??.node))
    }

    /// Whether the agent has failed, or the standalone one has not started.
    pub(crate) fn has_lost_agent(&self) -> bool {
        self.engine.has_failed_to_start() || self.running_engine().is_some_and(|agent| agent.has_failed())
    }

    /// Starts the standalone agent if the node is outside a cluster and has work for it. The caller holds the switch.
    pub(super) async fn resume_standalone(&self) {
        if self.needs_agent()
            && let Err(error) = self.start_standalone().await
        {
            error!(error = full_chain(&error), "cannot start the agent; retrying");
        }
    }

    /// Stops the standalone agent; its containers keep running. The caller holds the switch.
    pub(super) async fn stop_standalone(&self) {
        let stopped = mem::take(&mut *self.engine.standalone());
        if let Standalone::Running(agent) = stopped {
            self.build_cache.stop().await;
            agent.stop().await;
        }
    }

    /// Whether the node has a task store.
    pub(super) fn has_task_store(&self) -> bool {
        worker::ledger_dir(&self.config.data_dir).exists()
    }

    async fn await_engine(&self, always_starts: bool) -> Result<Option<Agent>, Status> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            if let Some(agent) = self.running_engine() {
                return Ok(Some(agent));
            }
            if self.stopping().is_cancelled() {
                return Err(Status::unavailable("the daemon is stopping"));
            }
            match self.standing() {
                Standing::Outside if !always_starts && !self.needs_agent() => return Ok(None),
                Standing::Outside => {
                    if let Some(agent) = self.start_on_demand().await? {
                        return Ok(Some(agent));
                    }
                }
                Standing::Active(snapshot) => return Ok(Some(snapshot.agent)),
                Standing::Changing => {}
                Standing::Locked(reason) => return Err(Status::failed_precondition(reason)),
                Standing::Trouble(reason) => {
                    return Err(Status::unavailable(format!(
                        "this node cannot manage containers until it rejoins the cluster: {reason}"
                    )));
                }
            }
            if Instant::now() >= deadline {
                return Err(changing());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts the standalone agent in a separate task, so that a client that disconnects cannot interrupt the recovery.
    async fn start_on_demand(&self) -> Result<Option<Agent>, Status> {
        let node = self.clone();
        let started = tokio::spawn(async move {
            let _switch = node.engine.switch.lock().await;
            node.start_standalone().await
        });
        let started = started.await.map_err(|error| Status::internal(error.to_string()))?;
        started.map_err(|error| Status::unavailable(full_chain(&error)))?;
        Ok(self.running_engine())
    }

    /// Starts the standalone agent, unless it runs or the node is not outside a cluster. The caller holds the switch.
    async fn start_standalone(&self) -> Result<(), NodeError> {
        if self.engine.standalone_agent().is_some()
            || self.stopping().is_cancelled()
            || self.identity.is_unsettled()
            || self.check_outside().is_err()
        {
            return Ok(());
        }
        let started = match self.store_engine_id() {
            Ok(id) => Agent::start(self, id, None).await,
            Err(error) => Err(error.into()),
        };
        let agent = started.inspect_err(|_| self.engine.set_failed_to_start())?;
        *self.engine.standalone() = Standalone::Running(Box::new(agent));
        Ok(())
    }

    /// Stores the engine ID. Without it, the task store would pass for the remains of a lost membership.
    fn store_engine_id(&self) -> Result<NodeId, IdentityError> {
        let id = self.engine_id_file.read()?.unwrap_or(self.engine.default_id);
        self.engine_id_file.write(id)?;
        Ok(id)
    }

    /// Whether there may be containers or local networks to recover, or plugins to start.
    fn needs_agent(&self) -> bool {
        let plugins = || InstalledPlugins::new(&self.config.data_dir).list().unwrap_or_default();
        self.has_task_store() || plugins().iter().any(|plugin| plugin.enabled)
    }
}

fn changing() -> Status {
    Status::unavailable("this node is joining or leaving a cluster: try again shortly")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::tests::{material, membership};

    #[tokio::test]
    async fn an_empty_node_starts_no_agent_and_writes_nothing_for_a_query() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::offline(dir.path());
        node.resume().await.unwrap();
        assert!(node.existing_engine().await.unwrap().is_none());
        assert!(!node.has_task_store() && !node.engine_id_file.exists());
    }

    #[test]
    fn the_engine_id_is_the_node_id_unless_one_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::offline(dir.path());
        let outside = node.engine_id();
        node.identity.save(&membership(), &material()).unwrap();
        assert_eq!(node.engine_id(), membership().node);
        node.store_engine_id().unwrap();
        assert_eq!(node.engine_id(), outside);
    }
}
