//! Removes the writable layers of ended tasks.

use super::Containers;
use crate::{executor::Node, ledger::LedgerError};
use proto::{blocking, error_chain::Chain};
use tracing::warn;
use worker_core::ended_layers::removable;

impl Containers {
    /// Removes the layers of ended service tasks, and returns the bytes freed.
    pub async fn prune_layers(&self) -> Result<u64, LedgerError> {
        let node = self.0.node.clone();
        blocking(move || prune_layers(&node)).await
    }
}

/// The blocking form of [`Containers::prune_layers`]. One layer that cannot be removed does not keep the others.
pub(crate) fn prune_layers(node: &Node) -> Result<u64, LedgerError> {
    let clear = |task| {
        let freed = node.runtime.clear_layer(task);
        freed
            .inspect_err(
                |error| warn!(%task, error = %Chain(error), "cannot remove the layer of an ended task"),
            )
            .ok()
    };
    Ok(removable(&node.ledger.tasks()?).into_iter().filter_map(clear).sum())
}
