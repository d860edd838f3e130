//! The daemon's interface to a worker.

use crate::{
    board::Board,
    build::BuildRunner,
    config::WorkerConfig,
    containers::Containers,
    data_path::DataPathStore,
    executor::Node,
    ledger::LedgerError,
    load::Monitor,
    standalone::{StandaloneContainers, Wished, plugins::RunningPlugins, uplink::Uplink},
    task_store::StoreCloser,
};
use proto::{
    blocking,
    model::{NodeId, ServiceId, Task},
};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep},
};
use worker_core::edge::traffic::RequestSeries;
use worker_network::OverlayError;

/// Capacity of the channels between the parts of a worker.
pub(super) const CHANNEL_CAPACITY: usize = 256;
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Gives the rest of the daemon access to a worker.
#[derive(Clone)]
pub struct Handle {
    pub(super) board: Board,
    pub(super) builds: BuildRunner,
    pub(super) containers: Containers,
    pub(super) standalone: StandaloneContainers,
    pub(super) plugins: RunningPlugins,
    pub(super) node: Arc<Node>,
    pub(super) data_path: Arc<DataPathStore>,
    store: StoreCloser,
    clear: mpsc::Sender<()>,
    finished: watch::Receiver<bool>,
}

/// The worker's ends of the channels of its [`Handle`].
pub(super) struct Channels {
    /// Commands for standalone containers.
    pub commands: mpsc::Receiver<Wished>,
    /// Requests from [`Handle::clear`].
    pub clear: mpsc::Receiver<()>,
    /// Set when the worker has shut down.
    pub finished: watch::Sender<bool>,
    /// Shares the session's connection with the standalone containers.
    pub uplink: Uplink,
}

impl Handle {
    pub(super) fn new(
        config: &WorkerConfig,
        node_id: NodeId,
        node: Arc<Node>,
        monitor: Arc<Monitor>,
        data_path: Arc<DataPathStore>,
        store: StoreCloser,
        is_standalone: bool,
    ) -> (Self, Channels) {
        let (command_sender, commands) = mpsc::channel(CHANNEL_CAPACITY);
        let (clear_sender, clear) = mpsc::channel(1);
        let (finished, finished_receiver) = watch::channel(false);
        let uplink = Uplink::default();
        if is_standalone {
            uplink.set_standalone();
        }
        // The runtime creates the containers' directories there.
        let board = Board::new(config.data_dir.join("containers"), node.log_archive.clone());
        let standalone =
            StandaloneContainers::new(node_id, node.clone(), board.clone(), command_sender, uplink.clone());
        let handle = Self {
            containers: Containers::new(node.clone(), board.clone(), monitor),
            plugins: RunningPlugins::new(
                &config.data_dir,
                standalone.clone(),
                node.volumes.plugins().clone(),
            ),
            builds: BuildRunner::new(node.clone(), &config.network.run_dir),
            board,
            standalone,
            node,
            data_path,
            store,
            clear: clear_sender,
            finished: finished_receiver,
        };
        (handle, Channels { commands, clear, finished, uplink })
    }

    /// Returns the current status of each task.
    pub fn board(&self) -> &Board {
        &self.board
    }

    /// Returns the runner for the commands of image builds.
    pub fn build_runner(&self) -> BuildRunner {
        self.builds.clone()
    }

    /// Returns the operations on containers, such as exec, attach and copy.
    pub fn containers(&self) -> &Containers {
        &self.containers
    }

    /// Returns the standalone containers.
    pub fn own(&self) -> &StandaloneContainers {
        &self.standalone
    }

    /// Returns the running plugins.
    pub fn plugins(&self) -> &RunningPlugins {
        &self.plugins
    }

    /// Returns all tasks of the node, including terminated ones. Blocking.
    pub fn tasks(&self) -> Result<Vec<Task>, LedgerError> {
        self.node.ledger.tasks()
    }

    /// Returns the VXLAN port, and the WireGuard port while encryption is on.
    pub fn data_path_ports(&self) -> (u16, Option<u16>) {
        self.data_path.ports()
    }

    /// Returns the request metrics of the node's edge proxies.
    pub fn request_series(&self) -> Vec<RequestSeries> {
        self.node.proxies.series()
    }

    /// Returns the name of a service in the ingress network.
    pub fn ingress_service_name(&self, id: ServiceId) -> Option<String> {
        let ingress = self.node.networks.applied_ingress()?;
        ingress.services.get(&id).map(|service| service.name.to_string())
    }

    /// Returns the node's warning: its disk is full, or it cannot set up encryption.
    pub fn warning(&self) -> Option<String> {
        if let Err(error) = self.node.ledger.check_durable() {
            return Some(error.to_string());
        }
        let reports = self.node.network.tunnel_report();
        let error = reports.borrow().as_ref().and_then(|report| report.error.clone());
        error.map(|error| format!("this node cannot set up encryption: {error}"))
    }

    /// Records that the host is shutting down. The worker then stops without announcing a restart, during which other nodes
    /// would keep sending requests to its stopped containers.
    pub fn set_host_stopping(&self) {
        self.node.is_host_stopping.store(true, Ordering::SeqCst);
    }

    /// Rejects new connections to the ingress ports, and waits for the open ones until `deadline`. Returns how many are left.
    pub async fn drain_ingress(&self, deadline: Instant) -> Result<usize, OverlayError> {
        let overlays = self.node.network.overlays();
        overlays.close_ingress().await?;
        loop {
            let open = overlays.ingress_connections().await?;
            if open == 0 || Instant::now() >= deadline {
                return Ok(open);
            }
            sleep(DRAIN_POLL_INTERVAL).await;
        }
    }

    /// Closes the DNS servers and the task store after the worker has ended, so that the next worker can take them over
    /// while handles remain.
    pub async fn close(&self) {
        // A worker that was aborted has not closed it.
        self.board.close();
        self.node.name_servers.close_all().await;
        let store = self.store.clone();
        blocking(move || store.close()).await;
    }

    /// Stops and removes the service tasks, with their grace periods, and then ends the worker. Standalone containers keep
    /// running.
    ///
    /// Also returns if the worker has failed or is stopped meanwhile. [`clear_cluster`](crate::clear_cluster) or
    /// [`clear_machine`](crate::clear_machine) then removes what is left.
    pub async fn clear(&self) {
        // Fails only if the worker has ended.
        let _ = self.clear.send(()).await;
        let mut finished = self.finished.clone();
        // An error means that the worker was dropped.
        let _ = finished.wait_for(|finished| *finished).await;
    }
}
