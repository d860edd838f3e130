//! What is left of a node's containers when it leaves its cluster. It is found on the machine: the ledger may be damaged or
//! locked, and the worker may have failed.

use crate::{
    blocking::blocking,
    build,
    executor::{secret_files::SecretFiles, task_files::TaskFiles},
    storage::volumes::Volumes,
    worker::WorkerError,
};
use proto::error_chain::Chain;
use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    path::{Path, PathBuf},
    sync::Arc,
};
use tracing::warn;
use worker_core::network::NodeShort;
use worker_images::ImageStore;
use worker_network::{Network, NetworkConfig};
use worker_runtime::{Runtime, RuntimeConfig, RuntimeError};

/// Kills every container that a node still has, and removes them with all that they held. No worker of the node may run.
///
/// After an error some may run on, and need their volumes.
pub async fn clear_machine(
    data_dir: &Path,
    network: &NetworkConfig,
    images: &ImageStore,
) -> Result<(), WorkerError> {
    let config = RuntimeConfig {
        state_dir: data_dir.to_owned(),
        run_dir: network.run_dir.clone(),
        node_short: NodeShort::of(&network.node_id)?.as_str().to_owned(),
        // Nothing is started.
        shim_program: PathBuf::new(),
        runtimes: BTreeMap::new(),
    };
    let look = move || -> Result<_, RuntimeError> {
        let runtime = Runtime::open(config)?;
        let tasks = runtime.list()?;
        Ok((Arc::new(runtime), tasks))
    };
    let (runtime, tasks) = blocking(look).await?;
    let (volumes, files) = (Volumes::new(data_dir), TaskFiles::new(data_dir));
    for task in tasks {
        let (runtime, volumes, files) = (runtime.clone(), volumes.clone(), files.clone());
        let removed = blocking(move || -> Result<(), RuntimeError> {
            runtime.remove(task)?;
            tell(volumes.remove_of_task(task));
            tell(files.remove(task));
            Ok(())
        });
        removed.await?;
        tell(images.release(&task.to_string()).await);
    }
    let payloads = SecretFiles::new(data_dir);
    let run_dir = network.run_dir.clone();
    let ended = blocking(move || {
        build::remove_files(&run_dir);
        tell(payloads.keep(&BTreeSet::new()));
        tell(volumes.plugins().keep(&BTreeSet::new()));
        runtime.remove_node_cgroups()
    });
    ended.await?;
    tell(Network::destroy(network).await);
    Ok(())
}

/// Tells of what is left though its container is gone.
fn tell<E: Error + 'static>(removed: Result<(), E>) {
    if let Err(error) = removed {
        warn!(error = %Chain(&error), "cannot remove leftover container resources");
    }
}
