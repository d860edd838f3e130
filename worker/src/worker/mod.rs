//! Starting, running and stopping a worker.
//!
//! A feature adds its recovery step to `open`, its loop to `background`, and its interface for the daemon to `handle`.

mod background;
mod dns_only;
mod handle;
mod open;
mod task_group;

pub use dns_only::DnsOnly;
pub use handle::Handle;

use crate::{
    clock::Clock,
    config::{Facilities, Jitter, WorkerConfig},
    connector::Connector,
    driver::{Driver, Ended},
    error::WorkerError,
    executor::Executor,
    load::Monitor,
    network::host_routes::surrounded,
    session::{Incoming, Sessions, network_checks::NetworkChecks},
    standalone::uplink::Uplink,
};
use futures::future::BoxFuture;
use handle::{CHANNEL_CAPACITY, Channels};
use proto::model::{NodeId, Task};
use std::sync::{Arc, atomic::Ordering};
use task_group::TaskGroup;
use tokio::sync::mpsc;
use worker_core::{
    agent::{Action, Agent},
    own_events::OwnLives,
};
use worker_runtime::Running;

/// A worker that has recovered its state and is ready to run.
pub struct Worker {
    id: NodeId,
    config: WorkerConfig,
    facilities: Facilities,
    agent: Agent,
    initial_actions: Vec<Action>,
    lifecycles: OwnLives,
    monitor: Arc<Monitor>,
    running: Vec<(Task, Running)>,
    clock: Clock,
    handle: Handle,
    channels: Channels,
}

impl Worker {
    /// Opens the node's task store, runtime and network, and adopts its running containers.
    pub fn open(
        config: WorkerConfig,
        facilities: Facilities,
    ) -> BoxFuture<'static, Result<Self, WorkerError>> {
        Box::pin(open::take_over(config, facilities))
    }

    /// Returns the daemon's interface to this worker.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Runs the node's tasks until `stop` completes or the node is cleared. Containers keep running after the worker is
    /// stopped or dropped.
    pub fn run(self, stop: BoxFuture<'static, ()>) -> BoxFuture<'static, Result<(), WorkerError>> {
        Box::pin(self.work(stop))
    }

    async fn work(self, mut stop: BoxFuture<'static, ()>) -> Result<(), WorkerError> {
        let (config, handle, node) = (&self.config, &self.handle, &self.handle.node);
        let Facilities { connector, jitter, builtin, build_cache, .. } = self.facilities;
        let (incoming, from_managers) = mpsc::channel(CHANNEL_CAPACITY);
        let (outcomes, from_executor) = mpsc::channel(CHANNEL_CAPACITY);
        let mut executor = Executor::new(node.clone(), outcomes);
        executor.adopt(self.running);

        // Scanned first, because the session reports them as soon as it starts.
        node.disks.look().await;
        node.devices.look().await;
        let is_standalone = connector.is_none();
        let mut session_task = TaskGroup::default();
        if let Some(connector) = connector {
            let sessions = new_sessions(config, handle, connector, jitter, incoming, self.channels.uplink);
            session_task.spawn_graceful(sessions, Sessions::run);
        }
        let mut tasks = background::spawn(handle, builtin, build_cache, config.is_daemon_start);
        if is_standalone {
            stop = background::leave_cluster_networks(&mut tasks, handle, stop);
        } else {
            background::spawn_in_cluster(&mut tasks, self.id, node, &self.monitor);
        }

        let driver = Driver {
            agent: self.agent,
            executor,
            ledger: node.ledger.clone(),
            own_events: node.events.clone(),
            lives: self.lifecycles,
            monitor: self.monitor,
            board: handle.board.clone(),
            clock: self.clock,
            incoming: from_managers,
            outcomes: from_executor,
            wishes: self.channels.commands,
            clear: self.channels.clear,
            line: None,
        };
        let (result, executor) = driver.run(self.initial_actions, stop).await;

        // Shut down after an error too, or a container start in progress would race with the next worker.
        if matches!(result, Ok(Ended::Cleared)) {
            handle.standalone.give_places_back().await;
        }
        node.has_disk_failed.store(result.is_err(), Ordering::SeqCst);
        session_task.shutdown().await;
        tokio::join!(executor.wind_down(), handle.builds.stop());
        node.log_senders.stop().await;
        // Waits for a network that is being created, which could not be removed otherwise.
        tasks.shutdown().await;
        // Wakes `Handle::clear`, if anyone waits in it.
        let _ = self.channels.finished.send(true);
        result?;
        Ok(())
    }
}

fn new_sessions(
    config: &WorkerConfig,
    handle: &Handle,
    connector: Arc<dyn Connector>,
    jitter: Jitter,
    incoming: mpsc::Sender<Incoming>,
    uplink: Uplink,
) -> Sessions {
    let node = &handle.node;
    Sessions {
        is_leader_outdated: false.into(),
        connector,
        description: surrounded(config.description.clone(), &config.network),
        jitter,
        incoming,
        board: handle.board.clone(),
        checks: NetworkChecks::new(node.clone()),
        containers: handle.containers.clone(),
        own: handle.standalone.clone(),
        disk: node.disks.condition(),
        volume_plugins: node.volumes.plugins().known(),
        generic: node.devices.offered(),
        node: node.clone(),
        networks: node.networks.clone(),
        payloads: node.payloads.clone(),
        registry_logins: node.registry_logins.clone(),
        uplink,
        data_path: handle.data_path.clone(),
    }
}
