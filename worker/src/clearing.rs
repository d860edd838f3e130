//! Removes leftover containers when a node leaves its cluster. They are found by their directories, because the task store
//! may be damaged or locked, and the worker may have failed. No worker of the node may run meanwhile.

use crate::{
    build,
    error::WorkerError,
    executor::{secret_files::SecretFiles, task_files::TaskFiles},
    proxies,
    storage::volumes::Volumes,
    task_store,
};
use proto::{
    blocking,
    error_chain::Chain,
    model::{NodeId, TaskId},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    path::{Path, PathBuf},
    sync::Arc,
};
use storage::sealed::DataKey;
use tracing::warn;
use worker_core::network::NodeShort;
use worker_images::ImageStore;
use worker_network::{Network, NetworkConfig};
use worker_runtime::{Runtime, RuntimeConfig, RuntimeError, logs::ArchiveDir};

/// The part of a task store that belongs to no cluster.
#[derive(Debug)]
pub struct StandaloneState {
    containers: BTreeSet<TaskId>,
    /// The ID that the node had when it created one of the containers.
    pub node: Option<NodeId>,
}

/// Reads the task store, which must exist. Returns `None` if it has no standalone container and no local network.
pub async fn standalone_state(
    data_dir: &Path,
    key: &DataKey,
) -> Result<Option<StandaloneState>, WorkerError> {
    let (data_dir, key) = (data_dir.to_owned(), key.clone());
    blocking(move || -> Result<_, WorkerError> {
        let (ledger, _) = task_store::open(&data_dir, &key)?;
        let containers: BTreeSet<TaskId> = ledger.own()?.into_keys().collect();
        // All rows are read, so that a damaged one is noticed now rather than by the next worker.
        let tasks = ledger.tasks()?;
        let node = tasks.iter().filter(|task| containers.contains(&task.id)).find_map(|task| task.node);
        let is_empty = containers.is_empty() && !ledger.has_local_networks()?;
        Ok((!is_empty).then_some(StandaloneState { containers, node }))
    })
    .await
}

/// Removes the containers of services, and the cluster's rows in the task store. Standalone containers keep running, with
/// their volumes and images. The next worker removes the cluster's networks from the kernel.
pub async fn clear_cluster(
    data_dir: &Path,
    key: &DataKey,
    network: &NetworkConfig,
    images: &ImageStore,
    kept: StandaloneState,
) -> Result<(), WorkerError> {
    remove_containers(data_dir, network, images, kept.containers).await?;
    let (data_dir, key) = (data_dir.to_owned(), key.clone());
    blocking(move || -> Result<_, WorkerError> {
        let (ledger, _) = task_store::open(&data_dir, &key)?;
        Ok(task_store::remove_cluster_rows(&ledger)?)
    })
    .await
}

/// Kills and removes all containers of a node, and then its cgroups and its network.
///
/// After an error, some containers may still run and need their volumes.
pub async fn clear_machine(
    data_dir: &Path,
    network: &NetworkConfig,
    images: &ImageStore,
) -> Result<(), WorkerError> {
    let runtime = remove_containers(data_dir, network, images, BTreeSet::new()).await?;
    blocking(move || runtime.remove_node_cgroups()).await?;
    log_failure(Network::destroy(network).await);
    Ok(())
}

/// Kills and removes all containers but the `kept` ones, with their files, secrets, mounts and image holds.
async fn remove_containers(
    data_dir: &Path,
    network: &NetworkConfig,
    images: &ImageStore,
    kept: BTreeSet<TaskId>,
) -> Result<Arc<Runtime>, WorkerError> {
    let config = RuntimeConfig {
        state_dir: data_dir.to_owned(),
        run_dir: network.run_dir.clone(),
        node_short: NodeShort::of(&network.engine_id)?.as_str().to_owned(),
        // Nothing is started.
        shim_program: PathBuf::new(),
        runtimes: BTreeMap::new(),
    };
    let list = move || -> Result<_, RuntimeError> {
        let runtime = Runtime::open(config)?;
        let tasks = runtime.list()?;
        Ok((Arc::new(runtime), tasks))
    };
    let (runtime, mut tasks) = blocking(list).await?;
    tasks.retain(|task| !kept.contains(task));
    let (volumes, files) = (Volumes::new(data_dir), TaskFiles::new(data_dir));
    for task in tasks {
        let (runtime, volumes, files) = (runtime.clone(), volumes.clone(), files.clone());
        let removed = blocking(move || -> Result<(), RuntimeError> {
            runtime.remove(task)?;
            log_failure(volumes.remove_of_task(task));
            log_failure(files.remove(task));
            Ok(())
        });
        removed.await?;
        log_failure(images.release(&task.to_string()).await);
    }
    let payloads = SecretFiles::new(data_dir);
    let archive = ArchiveDir::new(data_dir);
    let run_dir = network.run_dir.clone();
    blocking(move || {
        build::remove_files(&run_dir);
        log_failure(proxies::remove_directory(&run_dir));
        // The next cluster may give a stack of the same name to other users.
        log_failure(worker_files::remove_tree(archive.path()));
        log_failure(payloads.keep(&kept));
        log_failure(volumes.plugins().keep(&kept));
    })
    .await;
    Ok(runtime)
}

fn log_failure<E: Error + 'static>(removed: Result<(), E>) {
    if let Err(error) = removed {
        warn!(error = %Chain(&error), "cannot remove leftover container resources");
    }
}
