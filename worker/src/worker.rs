//! A worker from its start to its end.

use crate::{
    blocking::blocking,
    board::Board,
    build::{self, BuildRunner},
    clock::Clock,
    config::{Facilities, WorkerConfig},
    containers::Containers,
    data_path::DataPathStore,
    driver::{Driver, Ended},
    executor::{Executor, Node, apparmor, networks_of, remove, reopen_name_server, task_files::TaskFiles},
    ledger::LedgerError,
    load::Monitor,
    network::local_subnets::move_bridge,
    network::{host_routes::surrounded, ipv6_clients, kernel::NodeKernel, networks::Networks},
    recover::{RecoverError, Recovered, recover, with_mounts},
    session::{Sessions, network_checks::NetworkChecks},
    standalone::{StandaloneContainers, Wished, plugins::RunningPlugins, uplink::Uplink},
    task_store::{self, StoreCloser},
};
use futures::future::{BoxFuture, join_all};
use proto::{
    error_chain::Chain,
    model::{NodeId, ServiceId, Task, TaskId, id::IdError},
};
use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use storage::{disk::DiskError, sealed::SealError};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use worker_core::{
    agent::{Action, Agent},
    edge::traffic::RequestSeries,
    network::{NameError, NodeShort},
    own_events::OwnLives,
};
use worker_network::{Network, NetworkConfig, NetworkError, Opened};
use worker_runtime::{Running, Runtime, RuntimeConfig, RuntimeError};

/// Messages between the parts of a worker that may wait.
const MESSAGES_MAX: usize = 256;

/// How long a worker outside a cluster delays its stop to disconnect containers from cluster networks. The daemon aborts a
/// worker that takes 5 seconds to stop.
const LEAVE_NETWORKS_TIMEOUT: Duration = Duration::from_secs(4);

/// Why a worker can't be opened, or ended before it was told to.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// The database of the ledger.
    #[error("cannot open this node's task store")]
    Disk(#[source] DiskError),
    /// The ledger can't be decrypted.
    #[error("cannot decrypt this node's task store")]
    Seal(#[source] SealError),
    /// The ledger.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The node's id.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The node's id, as the cluster has it.
    #[error(transparent)]
    Id(#[from] IdError),
    /// The containers.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// What was left of an earlier run.
    #[error("cannot recover the state of this node's containers")]
    Recover(#[source] RecoverError),
    /// The network.
    #[error("cannot set up the network of this node's containers")]
    Network(#[source] NetworkError),
}

impl WorkerError {
    /// Whether a full disk, another daemon, a resource limit or an I/O error keeps a task store from being opened that may
    /// be intact.
    pub fn is_store_busy(&self) -> bool {
        let (Self::Disk(error) | Self::Ledger(LedgerError::Read(error) | LedgerError::Write(error))) = self
        else {
            return false;
        };
        matches!(
            error,
            DiskError::Full { .. }
                | DiskError::InUse { .. }
                | DiskError::Thread { .. }
                | DiskError::Prepare { .. }
                | DiskError::Write { .. }
                | DiskError::Random { .. }
        )
    }
}

/// A worker that has found everything it had before and is ready to run.
pub struct Worker {
    config: WorkerConfig,
    facilities: Facilities,
    node: Arc<Node>,
    data_path: Arc<DataPathStore>,
    agent: Agent,
    first: Vec<Action>,
    lives: OwnLives,
    monitor: Arc<Monitor>,
    running: Vec<(Task, Running)>,
    clock: Clock,
    handle: Handle,
    wishes: mpsc::Receiver<Wished>,
    clear: mpsc::Receiver<()>,
    over: watch::Sender<bool>,
    uplink: Uplink,
}

/// Asks a worker from other parts of the daemon.
#[derive(Clone)]
pub struct Handle {
    board: Board,
    builds: BuildRunner,
    containers: Containers,
    own: StandaloneContainers,
    plugins: RunningPlugins,
    node: Arc<Node>,
    data_path: Arc<DataPathStore>,
    store: StoreCloser,
    clear: mpsc::Sender<()>,
    over: watch::Receiver<bool>,
}

impl Handle {
    /// How far each task has come.
    pub fn board(&self) -> &Board {
        &self.board
    }

    /// Returns the runner for the commands of image builds.
    pub fn build_runner(&self) -> BuildRunner {
        self.builds.clone()
    }

    /// What can be done with its containers.
    pub fn containers(&self) -> &Containers {
        &self.containers
    }

    /// The node's own containers, beside those of services.
    pub fn own(&self) -> &StandaloneContainers {
        &self.own
    }

    /// The plugins that it runs.
    pub fn plugins(&self) -> &RunningPlugins {
        &self.plugins
    }

    /// Every task of the node, ended ones included. Waits for the disk.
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
        let mut over = self.over.clone();
        // An error means that the worker was dropped.
        let _ = over.wait_for(|over| *over).await;
    }
}

impl Worker {
    /// Opens a node's ledger, containers and network, taking over what runs.
    pub fn open(
        config: WorkerConfig,
        facilities: Facilities,
    ) -> BoxFuture<'static, Result<Self, WorkerError>> {
        Box::pin(Self::take_over(config, facilities))
    }

    async fn take_over(mut config: WorkerConfig, facilities: Facilities) -> Result<Self, WorkerError> {
        let node_id: NodeId = config.network.node_id.parse()?;
        let node_short = NodeShort::of(&config.network.engine_id)?.as_str().to_owned();
        let runtime_config = RuntimeConfig {
            state_dir: config.data_dir.clone(),
            run_dir: config.network.run_dir.clone(),
            node_short,
            shim_program: config.shim_program.clone(),
            runtimes: config.runtimes.clone(),
        };
        let (data_dir, data_key) = (config.data_dir.clone(), config.data_key.clone());
        let is_standalone = facilities.connector.is_none();
        let tunnel_keys = facilities.tunnel_keys.clone();
        let (ledger, store, data_path, runtime, recovered) = blocking(move || -> Result<_, WorkerError> {
            let (ledger, store) = task_store::open(&data_dir, &data_key)?;
            if is_standalone {
                // A full disk may have kept the node from doing this when it left its cluster.
                task_store::remove_cluster_rows(&ledger)?;
            }
            let data_path = Arc::new(DataPathStore::open(ledger.clone(), tunnel_keys)?);
            let runtime = Runtime::open(runtime_config)?;
            let files = TaskFiles::new(&data_dir);
            let recovered = recover(&ledger, &runtime, &files).map_err(WorkerError::Recover)?;
            Ok((ledger, store, data_path, runtime, recovered))
        })
        .await?;
        match blocking(apparmor::load_at_start).await {
            Ok(false) => {}
            Ok(true) => {
                warn!("containers run without AppArmor: install the package that provides apparmor_parser")
            }
            Err(error) => warn!(error = %Chain(&error), "cannot start containers with AppArmor"),
        }
        let ledger = ledger.with_upgrade_hold(config.upgrade_hold.clone());
        let reader = ledger.clone();
        let local = blocking(move || reader.local_networks()).await?;
        config.network.bridges = local.iter().filter_map(|it| Some((it.id, it.bridge()?))).collect();
        if let Some(subnet) = config.bridge_subnet.filter(|subnet| *subnet != config.network.ipv4)
            && let Err(error) = move_bridge(&mut config.network, subnet, &recovered, &local)
        {
            warn!(%subnet, current = %config.network.ipv4, error = %Chain(&error), "bip is not applied");
        }
        let Recovered { tasks, own, found, running, adopted, networks, strays } = recovered;
        let network_config = NetworkConfig { data_path: data_path.config(), ..config.network.clone() };
        let opened = Network::open(network_config, adopted).await.map_err(WorkerError::Network)?;
        let Opened { network, lost } = opened;
        if !lost.is_empty() {
            warn!(tasks = ?lost, "running containers have lost their network");
        }
        // As the runtime has it, which makes them there.
        let containers = config.data_dir.join("containers");
        let networks = Networks::recovered(networks);
        let (images, events) = (facilities.images.clone(), facilities.events.clone());
        let mut node = Node::new(&config, images, network, runtime, ledger, networks, events);
        node.pull.cluster.clone_from(&facilities.cluster_images);
        let node = Arc::new(node);
        let this = node.clone();
        blocking(move || this.networks.restore_local(&this.ledger)).await?;
        let this = node.clone();
        let started: Vec<Task> = tasks.iter().filter(|task| found.contains_key(&task.id)).cloned().collect();
        blocking(move || {
            started.iter().for_each(|task| this.log_archive.register(task, &this.log));
            this.log_archive.load();
        })
        .await;
        join_all(strays.into_iter().map(|id| {
            warn!(task = %id, "removing orphaned container");
            remove(&node, id)
        }))
        .await;
        let run_dir = config.network.run_dir.clone();
        blocking(move || build::remove_files(&run_dir)).await;
        let kept: BTreeSet<TaskId> = running.iter().map(|(id, _)| *id).collect();
        let this = node.clone();
        if let Err(error) = blocking(move || this.payload_files.keep(&kept)).await {
            warn!(error = %Chain(&error), "cannot remove secrets and configs of earlier tasks");
        }
        let mounted = with_mounts(&tasks, &found);
        let this = node.clone();
        if let Err(error) = blocking(move || this.volumes.plugins().keep(&mounted)).await {
            warn!(error = %Chain(&error), "plugin volumes of earlier tasks may stay mounted");
        }
        let volumes = node.volumes.clone();
        blocking(move || {
            volumes.remove_interrupted_imports();
            volumes.recover_commits();
        })
        .await;
        reopen_name_servers(&node, &tasks, &running).await;
        let of = |id: TaskId| tasks.iter().find(|task| task.id == id).cloned();
        let running = running.into_iter().filter_map(|(id, running)| Some((of(id)?, running))).collect();
        let (clock, lives) = (Clock::start(), OwnLives::known(&tasks));
        found.keys().for_each(|task| node.send_log(*task));
        let (agent, first) = Agent::recover(tasks, &own.keys().copied().collect(), found, clock.now());
        write_down(&node, &first).await?;
        let (clear, to_clear) = mpsc::channel(1);
        let (over, is_over) = watch::channel(false);
        let board = Board::new(containers, node.log_archive.clone());
        let monitor = Arc::new(Monitor::new(node.clone(), &config.data_dir, clock, &agent));
        let containers = Containers::new(node.clone(), board.clone(), monitor.clone());
        let (sender, wishes) = mpsc::channel(MESSAGES_MAX);
        let uplink = Uplink::default();
        if is_standalone {
            uplink.set_standalone();
        }
        let own = StandaloneContainers::new(node_id, node.clone(), board.clone(), sender, uplink.clone());
        let volumes = node.volumes.plugins().clone();
        let plugins = RunningPlugins::new(&config.data_dir, own.clone(), volumes);
        let builds = BuildRunner::new(node.clone(), &config.network.run_dir);
        let handle = Handle {
            board,
            builds,
            containers,
            own,
            plugins,
            node: node.clone(),
            data_path: data_path.clone(),
            store,
            clear,
            over: is_over,
        };
        handle.board.show(&agent);
        Ok(Self {
            config,
            facilities,
            node,
            data_path,
            agent,
            first,
            lives,
            monitor,
            running,
            clock,
            handle,
            wishes,
            clear: to_clear,
            over,
            uplink,
        })
    }

    /// A way to ask it while it runs.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Runs the node's tasks until `stop` completes or the node is cleared. Containers keep running after the worker is
    /// stopped or dropped.
    pub fn run(self, stop: BoxFuture<'static, ()>) -> BoxFuture<'static, Result<(), WorkerError>> {
        Box::pin(self.work(stop))
    }

    async fn work(self, stop: BoxFuture<'static, ()>) -> Result<(), WorkerError> {
        let (incoming, from_managers) = mpsc::channel(MESSAGES_MAX);
        let (outcomes, from_executor) = mpsc::channel(MESSAGES_MAX);
        let mut executor = Executor::new(self.node.clone(), outcomes);
        executor.adopt(self.running);

        // The managers are told at once.
        self.node.disks.look().await;
        self.node.devices.look().await;
        let stop_sessions = CancellationToken::new();
        // Its tasks end with this function, also if that is dropped.
        let mut keeping = JoinSet::new();
        let is_standalone = self.facilities.connector.is_none();
        if let Some(connector) = self.facilities.connector {
            let sessions = Sessions {
                connector,
                description: surrounded(self.config.description, &self.config.network),
                jitter: self.facilities.jitter,
                incoming,
                board: self.handle.board.clone(),
                checks: NetworkChecks::new(self.node.clone()),
                containers: self.handle.containers.clone(),
                own: self.handle.own.clone(),
                disk: self.node.disks.condition(),
                volume_plugins: self.node.volumes.plugins().known(),
                generic: self.node.devices.offered(),
                node: self.node.clone(),
                networks: self.node.networks.clone(),
                payloads: self.node.payloads.clone(),
                registry_logins: self.node.registry_logins.clone(),
                uplink: self.uplink,
                data_path: self.data_path,
            };
            keeping.spawn(sessions.run(stop_sessions.clone()));
        }
        let mut following = JoinSet::new();
        let stop_following = CancellationToken::new();
        let (node, stopped) = (self.node.clone(), stop_following.clone());
        following.spawn(async move {
            node.networks
                .follow(&NodeKernel::new(&node.network, &node.networks, node.ledger.clone()), &stopped)
                .await
        });
        let (node, stopped) = (self.node.clone(), stop_following.clone());
        following.spawn(async move { node.networks.keep(&node.ledger, &stopped).await });
        let (node, stopped) = (self.node.clone(), stop_following.clone());
        following.spawn(async move { stopped.run_until_cancelled(serve_names(&node)).await.unwrap_or(()) });

        let (node, stopped) = (self.node.clone(), stop_following.clone());
        following.spawn(async move { node.network.keep(stopped.cancelled()).await });
        let (node, stopped) = (self.node.clone(), stop_following.clone());
        following.spawn(async move { node.network.follow_node_access(stopped.cancelled()).await });
        let (node, stopped) = (self.node.clone(), stop_following.clone());
        following.spawn(async move { ipv6_clients::follow(&node.network, &stopped).await });
        let (node, stopped) = (self.node.clone(), stop_following.clone());
        following.spawn(async move { node.network.follow_data_path(stopped.cancelled()).await });
        let (node, stopped) = (self.node.clone(), stop_following.clone());
        let builtin = self.facilities.builtin;
        following.spawn(async move {
            let serving = async {
                tokio::join!(node.proxies.follow(&node.networks), node.proxies.clone().serve(builtin))
            };
            stopped.run_until_cancelled(serving).await;
        });
        following.spawn(self.node.log_archive.clone().maintain(stop_following.clone()));
        let (build_cache, logs) = (self.facilities.build_cache, self.node.log_archive.clone());
        let (disks, stopped) = (self.node.disks.clone(), stop_following.clone());
        following.spawn(async move {
            stopped.run_until_cancelled(disks.watch(build_cache, logs)).await.unwrap_or(())
        });
        let (devices, stopped) = (self.node.devices.clone(), stop_following.clone());
        following.spawn(async move { stopped.run_until_cancelled(devices.watch()).await.unwrap_or(()) });
        let (plugins, stopped) = (self.node.volumes.plugins().clone(), stop_following.clone());
        following.spawn(async move { stopped.run_until_cancelled(plugins.watch()).await.unwrap_or(()) });

        let (plugins, stopped) = (self.handle.plugins.clone(), stop_following.clone());
        following.spawn(async move { stopped.run_until_cancelled(plugins.keep()).await.unwrap_or(()) });

        let (own, stopped) = (self.handle.own.clone(), stop_following.clone());
        let is_daemon_start = self.config.is_daemon_start;
        following.spawn(async move {
            stopped.run_until_cancelled(own.supervise(is_daemon_start)).await.unwrap_or(())
        });
        let (own, stopped) = (self.handle.own.clone(), stop_following.clone());
        following.spawn(async move { stopped.run_until_cancelled(own.keep_places()).await.unwrap_or(()) });
        if !is_standalone {
            following.spawn(self.monitor.clone().record(stop_following.clone()));
            let (monitor, stopped) = (self.monitor.clone(), stop_following.clone());
            following.spawn(async move { stopped.run_until_cancelled(monitor.probe()).await.unwrap_or(()) });
        }
        let has_left_networks = CancellationToken::new();
        if is_standalone {
            let (own, stopped) = (self.handle.own.clone(), stop_following.clone());
            let has_left = has_left_networks.clone();
            following.spawn(async move {
                stopped.run_until_cancelled(own.leave_cluster_networks()).await;
                has_left.cancel();
            });
        }
        let stop = async move {
            stop.await;
            // The next cluster would stop a container that still has an address from the previous one.
            if is_standalone && timeout(LEAVE_NETWORKS_TIMEOUT, has_left_networks.cancelled()).await.is_err()
            {
                warn!("timed out disconnecting containers from the previous cluster's networks");
            }
        };

        let driver = Driver {
            agent: self.agent,
            executor,
            ledger: self.node.ledger.clone(),
            own_events: self.node.events.clone(),
            lives: self.lives,
            monitor: self.monitor,
            board: self.handle.board.clone(),
            clock: self.clock,
            incoming: from_managers,
            outcomes: from_executor,
            wishes: self.wishes,
            clear: self.clear,
            line: None,
        };
        // After an error as well everything is brought to an end: a start that is under way would else go on beside the next worker.
        let (ended, executor) = driver.run(self.first, stop).await;
        if matches!(ended, Ok(Ended::Cleared)) {
            self.handle.own.give_places_back().await;
        }
        stop_sessions.cancel();
        while keeping.join_next().await.is_some() {}
        tokio::join!(executor.wind_down(), self.handle.builds.stop());
        self.node.log_senders.stop().await;
        // A network that is being made is finished: it could not be removed otherwise.
        stop_following.cancel();
        while following.join_next().await.is_some() {}
        // Whoever cleared the node waits for this; a handle may also be gone.
        let _ = self.over.send(true);
        ended?;
        Ok(())
    }
}

/// Keeps the containers' name servers up to date, for ever.
async fn serve_names(node: &Node) {
    let (servers, networks) = (&node.name_servers, &node.networks);
    tokio::join!(servers.follow(networks), servers.follow_host(), servers.retry(networks));
}

/// Restarts the embedded DNS servers of the containers that outlived the previous daemon.
async fn reopen_name_servers(node: &Arc<Node>, tasks: &[Task], running: &[(TaskId, Running)]) {
    let has_server = |task: &&Task| !networks_of(task).is_empty() || node.files.has_dns_server(task.id);
    for task in tasks.iter().filter(has_server) {
        let Some(attachment) = node.network.attachment(&task.id.to_string()) else { continue };
        let running = running.iter().find(|(id, _)| *id == task.id).map(|(_, running)| running.clone());
        reopen_name_server(node, task, &attachment, running).await;
    }
}

/// Has the ledger say what was found of containers before the board does: who sees there that one has ended reads here how.
async fn write_down(node: &Node, first: &[Action]) -> Result<(), LedgerError> {
    let change = |action: &Action| match action {
        Action::Persist(change) => Some(change.clone()),
        _ => None,
    };
    let (ledger, changes) = (node.ledger.clone(), first.iter().filter_map(change).collect::<Vec<_>>());
    if changes.is_empty() { Ok(()) } else { blocking(move || ledger.apply(&changes)).await }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn an_io_error_does_not_count_as_a_damaged_store() {
        let denied =
            || DiskError::Prepare { path: "store".into(), source: io::ErrorKind::PermissionDenied.into() };
        assert!(WorkerError::Disk(denied()).is_store_busy());
        assert!(WorkerError::Ledger(LedgerError::Read(denied())).is_store_busy());
        let tampered = DiskError::Tampered { table: "ledger.tasks", key: String::new() };
        assert!(!WorkerError::Ledger(LedgerError::Read(tampered)).is_store_busy());
    }
}
