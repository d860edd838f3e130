//! Removes the writable layers of ended tasks.

use super::Containers;
use crate::{executor::Node, ledger::LedgerError};
use proto::{blocking, model::TaskId};
use worker_core::ended_layers::removable;
use worker_runtime::LeftFilesError;

/// Why layers remain.
#[derive(Debug, thiserror::Error)]
pub enum PruneLayersError {
    /// The ended tasks are unknown.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The first layer that failed.
    #[error("cannot remove the layer of the ended task {0}")]
    Layer(TaskId, #[source] LeftFilesError),
}

impl Containers {
    /// Removes the layers of ended service tasks, and returns the bytes freed.
    pub async fn prune_layers(&self) -> Result<u64, PruneLayersError> {
        let node = self.0.node.clone();
        blocking(move || prune_layers(&node)).await
    }
}

/// The blocking form of [`Containers::prune_layers`]. One layer that cannot be removed does not keep the others.
pub(crate) fn prune_layers(node: &Node) -> Result<u64, PruneLayersError> {
    let clear = |task| node.runtime.clear_layer(task).map_err(|error| PruneLayersError::Layer(task, error));
    let results: Vec<_> = removable(&node.ledger.tasks()?).into_iter().map(clear).collect();
    results.into_iter().sum()
}
