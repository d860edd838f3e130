//! Queries of the cluster's feature level.

use crate::state::State;
use proto::model::cluster::REASONS_LEVEL;

/// Returns whether the reasons of tasks and rollouts may be stored. An older manager would drop them, and diverge.
pub fn stores_reasons(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| cluster.feature_level >= REASONS_LEVEL)
}
