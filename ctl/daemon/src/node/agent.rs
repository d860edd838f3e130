//! Runs this node's worker agent, with or without a cluster.

use super::{Node, NodeError};
use crate::{config::DaemonConfig, identity::Membership, managers::Managers};
use proto::{
    error_chain::full_chain,
    model::{NodeId, ServiceId, Task, TaskId, TaskState},
};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{sync::Mutex, task::JoinHandle};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};
use worker::{
    BuildRunner, Connector, Containers, Facilities, Handle, NetworkConfig, OverlayError, RemapError,
    RequestSeries, RunningPlugins, StandaloneContainers, Worker, WorkerConfig, WorkerError, describe,
    ledger::LedgerError, own_network, users_in,
};
use worker_images::{Hold, ImageId, ImageStore, StoreError};

/// How long the agent may take to say goodbye when the daemon stops.
const STOP_TIME_MAX: Duration = Duration::from_secs(5);

/// Says why the agent can't be started.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The images can't be opened.
    #[error("cannot open this node's image store")]
    Images(#[source] StoreError),
    /// The worker can't be opened.
    #[error("cannot start this node's agent")]
    Worker(#[source] WorkerError),
    /// The task store cannot be read.
    #[error(
        "cannot check this node for standalone containers (if its task store is damaged, `shoal swarm leave --force` \
         discards it with all containers)"
    )]
    Store(#[source] WorkerError),
    /// Its containers can't be removed.
    #[error("cannot stop all containers on this node: its membership is unchanged; try again")]
    Clear(#[source] WorkerError),
    /// The users of containers.
    #[error("cannot determine the user namespace mapping for containers")]
    Users(#[source] RemapError),
}

/// A running agent. Clones share it.
#[derive(Clone)]
pub struct Agent {
    handle: Handle,
    images: ImageStore,
    stop: CancellationToken,
    running: Arc<Mutex<Option<JoinHandle<()>>>>,
}

impl Agent {
    /// Starts the agent, which takes over the containers of an earlier one. `managers` is `None` outside a cluster.
    pub(super) async fn start(
        node: &Node,
        engine_id: NodeId,
        managers: Option<Managers>,
    ) -> Result<Self, NodeError> {
        let (worker_config, mut facilities) =
            configure(node, engine_id, managers.as_ref().map(Managers::membership)).await?;
        facilities.cluster_images = managers.is_some().then(|| node.distribution.handle());
        facilities.connector = managers.map(|managers| Arc::new(managers) as Arc<dyn Connector>);
        let (config, images) = (&node.config, facilities.images.clone());
        let worker = Worker::open(worker_config, facilities).await.map_err(AgentError::Worker)?;
        // Again, for containers that were still starting when the last daemon ended.
        drop(config.remount_sockets());
        node.engine.has_run.store(true, Ordering::Relaxed);
        node.build_cache.recover(images.clone());
        let handle = worker.handle();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let running = tokio::spawn(async move {
            if let Err(error) = worker.run(Box::pin(stopped.cancelled_owned())).await {
                error!(error = full_chain(&error), "agent exited; this node's tasks keep running");
            }
        });
        Ok(Self { handle, images, stop, running: Arc::new(Mutex::new(Some(running))) })
    }

    /// What can be done with its containers.
    pub fn containers(&self) -> &Containers {
        self.handle.containers()
    }

    /// The node's own containers, beside those of services.
    pub fn own(&self) -> &StandaloneContainers {
        self.handle.own()
    }

    /// Returns the runner of build steps.
    pub fn build_runner(&self) -> BuildRunner {
        self.handle.build_runner()
    }

    /// The plugins that it runs.
    pub fn plugins(&self) -> &RunningPlugins {
        self.handle.plugins()
    }

    /// How many containers run.
    pub fn containers_running(&self) -> u32 {
        u32::try_from(self.handle.board().running()).unwrap_or(u32::MAX)
    }

    /// Whether a task's container is running.
    pub fn is_running(&self, task: TaskId) -> bool {
        self.handle.board().state(task) == Some(TaskState::Running)
    }

    /// Returns the VXLAN port, and the WireGuard port while encryption is on.
    pub fn data_path_ports(&self) -> (u16, Option<u16>) {
        self.handle.data_path_ports()
    }

    /// Returns the request metrics of the node's edge proxies.
    pub fn request_series(&self) -> Vec<RequestSeries> {
        self.handle.request_series()
    }

    /// Returns the name of a service in the ingress network.
    pub fn ingress_service_name(&self, id: ServiceId) -> Option<String> {
        self.handle.ingress_service_name(id)
    }

    /// What people are to know of the node.
    pub fn warning(&self) -> Option<String> {
        if self.has_failed() {
            let text = "this node's agent failed and will restart shortly; containers keep running; see the daemon log";
            return Some(text.to_owned());
        }
        self.handle.warning()
    }

    /// Every task of this node, ended ones included. Waits for the disk.
    pub fn tasks(&self) -> Result<Vec<Task>, LedgerError> {
        self.handle.tasks()
    }

    /// Returns the node's image store.
    pub fn images(&self) -> &ImageStore {
        &self.images
    }

    /// The images that this node's running containers need, and a container for each.
    pub async fn running_images(&self) -> Result<BTreeMap<ImageId, String>, StoreError> {
        let holds = self.images.holds().await?;
        let runs = |hold: &Hold| {
            let task = hold.owner.parse().ok()?;
            self.is_running(task).then(|| (hold.image, hold.owner.clone()))
        };
        Ok(holds.iter().filter_map(runs).collect())
    }

    /// Whether it has ended without being told to.
    pub fn has_failed(&self) -> bool {
        // Whoever has the lock is ending it.
        let running = self.running.try_lock();
        running.is_ok_and(|running| running.as_ref().is_some_and(JoinHandle::is_finished))
    }

    /// Records that the host is shutting down, so that the managers do not wait for this node.
    pub fn set_host_stopping(&self) {
        self.handle.set_host_stopping();
    }

    /// See [`Handle::drain_ingress`].
    pub async fn drain_ingress(&self, deadline: tokio::time::Instant) -> Result<usize, OverlayError> {
        self.handle.drain_ingress(deadline).await
    }

    /// Stops the agent and closes its task store. Containers keep running.
    pub async fn stop(&self) {
        self.stop.cancel();
        if let Some(mut running) = self.running.lock().await.take()
            && tokio::time::timeout(STOP_TIME_MAX, &mut running).await.is_err()
        {
            running.abort();
        }
        self.handle.close().await;
    }

    /// Stops and removes the service tasks, with their grace periods, and then stops the agent.
    pub async fn clear(&self) {
        self.handle.clear().await;
        self.stop().await;
    }
}

/// Returns the settings of a worker, and its facilities without those that need a manager.
pub(super) async fn configure(
    node: &Node,
    engine_id: NodeId,
    membership: Option<Membership>,
) -> Result<(WorkerConfig, Facilities), NodeError> {
    let (config, data_key) = (node.config.as_ref(), node.vault.open()?);
    let images = ImageStore::open(&config.image_dir).await.map_err(AgentError::Images)?;
    let data_path_addr = membership.as_ref().and_then(|membership| membership.data_path_addr);
    let mut description = describe(config.labels.clone(), config.generic_resources.clone(), data_path_addr);
    description.hostname.clone_from(&config.hostname);
    let runtimes = there(&config.runtimes);
    description.runtimes = runtimes.keys().cloned().collect();
    let users = config.userns_remap.as_ref().map(|remapping| users_in(Path::new("/etc"), remapping));
    let users = users.transpose().map_err(AgentError::Users)?;
    let node_id = membership.as_ref().map_or(engine_id, |membership| membership.node);
    let mut network = network_config(config, node_id, engine_id);
    network.wireguard_program.clone_from(&config.program);
    network.mtu = config.mtu;
    // On outside a cluster, as in Docker.
    network.node_access.enabled = membership.as_ref().is_none_or(|membership| membership.node_access);
    // Also closed on a worker, which serves blobs there.
    let cluster_listener =
        membership.and_then(|membership| membership.listen_addr.parse::<SocketAddr>().ok());
    network.node_access.daemon_listeners =
        node.api_listeners.iter().copied().chain(cluster_listener).collect();
    network.node_access.metrics_listener = node.metrics_listener;
    let worker_config = WorkerConfig {
        data_dir: config.data_dir.clone(),
        data_key,
        description,
        insecure_registries: config.insecure_registries.clone(),
        registry_mirrors: config.registry_mirrors.clone(),
        shim_program: config.program.clone(),
        runtimes,
        device_folders: config.cdi_spec_dirs.clone(),
        users,
        disk_marks: config.disk_marks,
        log: config.log.clone(),
        sockets: config.sockets(),
        network,
        dns: config.dns.clone(),
        container_defaults: config.container_defaults.clone(),
        bridge_subnet: config.bridge_subnet,
        reboot_command: config.reboot_command.clone(),
        is_daemon_start: !node.engine.has_run.load(Ordering::Relaxed),
    };
    let facilities = Facilities {
        images,
        cluster_images: None,
        build_cache: Some(node.build_cache.reclaimer()),
        events: node.events().clone(),
        connector: None,
        tunnel_keys: Arc::new(node.identity.clone()),
        builtin: node.builtin_connections.clone(),
        jitter: Box::new(|| {
            let mut bytes = [0; 4];
            // Without randomness there is no jitter, and the back-off still backs off.
            getrandom::fill(&mut bytes).map_or(0, |()| u32::from_ne_bytes(bytes))
        }),
    };
    Ok((worker_config, facilities))
}

/// Returns the settings of the node's network. Outside a cluster, the node ID is the engine ID.
pub(super) fn network_config(config: &DaemonConfig, node_id: NodeId, engine_id: NodeId) -> NetworkConfig {
    NetworkConfig { engine_id: engine_id.to_string(), ..own_network(node_id.to_string(), &config.run_dir) }
}

/// The runtimes whose program is there. Without the others the node runs what does not ask for them.
fn there(runtimes: &BTreeMap<String, PathBuf>) -> BTreeMap<String, PathBuf> {
    let is_there = |(name, path): &(&String, &PathBuf)| {
        if !path.is_file() {
            warn!(runtime = name, path = %path.display(), "runtime disabled: binary not found");
        }
        path.is_file()
    };
    runtimes.iter().filter(is_there).map(|(name, path)| (name.clone(), path.clone())).collect()
}
