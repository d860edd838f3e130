//! Opens a worker: loads its stored state, adopts running containers, and removes leftovers of the previous run.

use super::{Handle, Worker};
use crate::{
    build,
    clock::Clock,
    config::{Facilities, WorkerConfig},
    data_path::DataPathStore,
    error::WorkerError,
    executor::{Node, apparmor, networks_of, remove, reopen_name_server, task_files::TaskFiles},
    ledger::{Ledger, LedgerError},
    load::{self, Monitor},
    migrate,
    network::{local_subnets::move_bridge, networks::Networks},
    recover::{Recovered, recover, with_mounts},
    task_store::{self, StoreCloser},
};
use futures::future::join_all;
use proto::{
    blocking,
    error_chain::Chain,
    model::{NodeId, Task, TaskId},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tracing::warn;
use worker_core::{
    agent::{Action, Agent, Event, RecoveredContainer},
    network::NodeShort,
    own_events::OwnLives,
};
use worker_network::{Adopted, Network, NetworkConfig, Opened};
use worker_runtime::{Running, Runtime, RuntimeConfig};

/// The state in the data directory.
struct Stored {
    ledger: Ledger,
    closer: StoreCloser,
    data_path: Arc<DataPathStore>,
    runtime: Runtime,
    recovered: Recovered,
}

pub(super) async fn take_over(
    mut config: WorkerConfig,
    facilities: Facilities,
) -> Result<Worker, WorkerError> {
    let node_id: NodeId = config.network.node_id.parse()?;
    let is_standalone = facilities.connector.is_none();
    let Stored { ledger, closer, data_path, runtime, recovered } =
        open_stored(&config, &facilities, is_standalone).await?;
    load_apparmor().await;
    configure_bridges(&mut config, ledger.clone(), &recovered).await?;
    let Recovered { tasks, own: standalone, found, running, adopted, networks, strays } = recovered;
    let network = open_network(&config, &data_path, adopted).await?;
    let networks = Networks::recovered(networks);
    let (images, events) = (facilities.images.clone(), facilities.events.clone());
    let mut node = Node::new(&config, images, network, runtime, ledger, networks, events);
    node.pull.cluster.clone_from(&facilities.cluster_images);
    let node = Arc::new(node);

    restore_local_networks(node.clone()).await?;
    load_log_archive(node.clone(), &tasks, &found).await;
    remove_orphans(&node, strays).await;
    remove_build_files(&config).await;
    prune_secret_files(node.clone(), &running).await;
    prune_plugin_mounts(node.clone(), with_mounts(&tasks, &found)).await;
    recover_volumes(&node).await;
    let running_tasks =
        tasks.iter().filter(|task| running.iter().any(|(id, _)| *id == task.id)).cloned().collect();
    migrate::run(&node.volumes, standalone.keys().copied().collect(), running_tasks).await;
    reopen_dns_servers(&node, &tasks, &running).await;

    let task_of = |id: TaskId| tasks.iter().find(|task| task.id == id).cloned();
    let running = running.into_iter().filter_map(|(id, running)| Some((task_of(id)?, running))).collect();
    let (clock, lifecycles) = (Clock::start(), OwnLives::known(&tasks));
    found.keys().for_each(|task| node.send_log(*task));
    let (mut agent, mut initial_actions) =
        Agent::recover(tasks, &standalone.keys().copied().collect(), found, clock.now());
    let downtime = load::downtime(&config.data_dir).await;
    initial_actions.extend(agent.handle(Event::Downtime(downtime), clock.now()));
    persist_recovered(&node, &initial_actions).await?;
    let monitor = Arc::new(Monitor::new(node.clone(), &config.data_dir, clock, &agent));
    let (handle, channels) =
        Handle::new(&config, node_id, node, monitor.clone(), data_path, closer, is_standalone);
    handle.board.show(&agent);
    Ok(Worker {
        id: node_id,
        config,
        facilities,
        agent,
        initial_actions,
        lifecycles,
        monitor,
        running,
        clock,
        handle,
        channels,
    })
}

/// Adopts the running containers and restarts their DNS servers, but removes no container, file or row of the cluster. Returns
/// `None`, and leaves the network alone, unless one is attached in the configured run directory.
pub(super) async fn for_dns(
    mut config: WorkerConfig,
    facilities: Facilities,
) -> Result<Option<Arc<Node>>, WorkerError> {
    let Stored { ledger, data_path, runtime, recovered, .. } =
        open_stored(&config, &facilities, false).await?;
    if !recovered.adopted.iter().any(|it| it.attachment.netns.starts_with(&config.network.run_dir)) {
        return Ok(None);
    }
    configure_bridges(&mut config, ledger.clone(), &recovered).await?;
    let network = open_network(&config, &data_path, recovered.adopted).await?;
    let networks = Networks::recovered(recovered.networks);
    let node = Arc::new(Node::new(
        &config,
        facilities.images,
        network,
        runtime,
        ledger,
        networks,
        facilities.events,
    ));
    restore_local_networks(node.clone()).await?;
    reopen_dns_servers(&node, &recovered.tasks, &recovered.running).await;
    Ok(Some(node))
}

async fn open_stored(
    config: &WorkerConfig,
    facilities: &Facilities,
    is_standalone: bool,
) -> Result<Stored, WorkerError> {
    let node_short = NodeShort::of(&config.network.engine_id)?.as_str().to_owned();
    let runtime_config = RuntimeConfig {
        state_dir: config.data_dir.clone(),
        run_dir: config.network.run_dir.clone(),
        node_short,
        shim_program: config.shim_program.clone(),
        runtimes: config.runtimes.clone(),
    };
    let (data_dir, data_key) = (config.data_dir.clone(), config.data_key.clone());
    let tunnel_keys = facilities.tunnel_keys.clone();
    blocking(move || -> Result<Stored, WorkerError> {
        let (ledger, closer) = task_store::open(&data_dir, &data_key)?;
        if is_standalone {
            // A full disk may have kept the node from doing this when it left its cluster.
            task_store::remove_cluster_rows(&ledger)?;
        }
        let data_path = Arc::new(DataPathStore::open(ledger.clone(), tunnel_keys)?);
        let runtime = Runtime::open(runtime_config)?;
        let files = TaskFiles::new(&data_dir);
        let recovered = recover(&ledger, &runtime, &files).map_err(WorkerError::Recover)?;
        Ok(Stored { ledger, closer, data_path, runtime, recovered })
    })
    .await
}

async fn load_apparmor() {
    match blocking(apparmor::load_at_start).await {
        Ok(None) => {}
        Ok(Some(remedy)) => warn!("containers run without AppArmor: {remedy}"),
        Err(error) => warn!(error = %Chain(&error), "cannot start containers with AppArmor"),
    }
}

/// Adds the bridges of the local networks to `config`, and applies a changed subnet of the default bridge.
async fn configure_bridges(
    config: &mut WorkerConfig,
    ledger: Ledger,
    recovered: &Recovered,
) -> Result<(), WorkerError> {
    let local = blocking(move || ledger.local_networks()).await?;
    config.network.bridges = local.iter().filter_map(|it| Some((it.id, it.bridge()?))).collect();
    if let Some(subnet) = config.bridge_subnet.filter(|subnet| *subnet != config.network.ipv4)
        && let Err(error) =
            move_bridge(&mut config.network, subnet, &recovered.adopted, recovered.networks.as_ref(), &local)
    {
        warn!(%subnet, current = %config.network.ipv4, error = %Chain(&error), "bip is not applied");
    }
    Ok(())
}

async fn open_network(
    config: &WorkerConfig,
    data_path: &DataPathStore,
    adopted: Vec<Adopted>,
) -> Result<Network, WorkerError> {
    let network_config = NetworkConfig { data_path: data_path.config(), ..config.network.clone() };
    let opened = Network::open(network_config, adopted).await.map_err(WorkerError::Network)?;
    let Opened { network, lost } = opened;
    if !lost.is_empty() {
        warn!(tasks = ?lost, "running containers have lost their network");
    }
    Ok(network)
}

async fn restore_local_networks(node: Arc<Node>) -> Result<(), WorkerError> {
    blocking(move || node.networks.restore_local(&node.ledger)).await?;
    Ok(())
}

async fn load_log_archive(node: Arc<Node>, tasks: &[Task], found: &BTreeMap<TaskId, RecoveredContainer>) {
    let started: Vec<Task> = tasks.iter().filter(|task| found.contains_key(&task.id)).cloned().collect();
    blocking(move || {
        started.iter().for_each(|task| node.log_archive.register(task, &node.log));
        node.log_archive.load();
    })
    .await;
}

async fn remove_orphans(node: &Arc<Node>, orphans: Vec<TaskId>) {
    join_all(orphans.into_iter().map(|id| {
        warn!(task = %id, "removing orphaned container");
        remove(node, id)
    }))
    .await;
}

async fn remove_build_files(config: &WorkerConfig) {
    let run_dir = config.network.run_dir.clone();
    blocking(move || build::remove_files(&run_dir)).await;
}

async fn prune_secret_files(node: Arc<Node>, running: &[(TaskId, Running)]) {
    let kept: BTreeSet<TaskId> = running.iter().map(|(id, _)| *id).collect();
    if let Err(error) = blocking(move || node.payload_files.keep(&kept)).await {
        warn!(error = %Chain(&error), "cannot remove secrets and configs of earlier tasks");
    }
}

async fn prune_plugin_mounts(node: Arc<Node>, mounted: BTreeSet<TaskId>) {
    if let Err(error) = blocking(move || node.volumes.plugins().keep(&mounted)).await {
        warn!(error = %Chain(&error), "plugin volumes of earlier tasks may stay mounted");
    }
}

async fn recover_volumes(node: &Node) {
    let volumes = node.volumes.clone();
    blocking(move || {
        volumes.remove_interrupted_imports();
        volumes.recover_commits();
    })
    .await;
}

/// Restarts the embedded DNS servers of the containers that outlived the previous daemon.
async fn reopen_dns_servers(node: &Arc<Node>, tasks: &[Task], running: &[(TaskId, Running)]) {
    let has_server = |task: &&Task| !networks_of(task).is_empty() || node.files.has_dns_server(task.id);
    for task in tasks.iter().filter(has_server) {
        let Some(attachment) = node.network.attachment(&task.id.to_string()) else { continue };
        let running = running.iter().find(|(id, _)| *id == task.id).map(|(_, running)| running.clone());
        reopen_name_server(node, task, &attachment, running).await;
    }
}

/// Persists the recovered states before the board shows them: a client that sees an exit there reads its status from the
/// task store.
async fn persist_recovered(node: &Node, actions: &[Action]) -> Result<(), LedgerError> {
    let change = |action: &Action| match action {
        Action::Persist(change) => Some(change.clone()),
        _ => None,
    };
    let (ledger, changes) = (node.ledger.clone(), actions.iter().filter_map(change).collect::<Vec<_>>());
    if changes.is_empty() { Ok(()) } else { blocking(move || ledger.apply(&changes)).await }
}
