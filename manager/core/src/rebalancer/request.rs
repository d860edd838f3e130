//! Moving tasks because a person asks for it.

use crate::state::{State, Transaction};
use proto::model::{Cluster, Timestamp};

/// Says why tasks can't be moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RebalanceError {
    /// It is being made.
    #[error("the cluster is initializing; try again")]
    NoCluster,
}

/// Has tasks moved until nothing is left to move. Answers since when that is so, with what makes it so if it is not yet.
pub fn begin(state: &State, now: Timestamp) -> Result<(Timestamp, Option<Transaction>), RebalanceError> {
    let cluster = state.cluster().ok_or(RebalanceError::NoCluster)?;
    if let Some(since) = cluster.rebalancing_since {
        return Ok((since, None));
    }
    let begun = Cluster { rebalancing_since: Some(now), ..Cluster::clone(cluster) };
    Ok((now, Some(Transaction::of_cluster(begun, now))))
}

/// Begins no further move; those under way come to their end.
pub fn stop(state: &State, now: Timestamp) -> Option<Transaction> {
    let cluster = state.cluster().filter(|cluster| cluster.rebalancing_since.is_some())?;
    let stopped = Cluster { rebalancing_since: None, ..Cluster::clone(cluster) };
    Some(Transaction::of_cluster(stopped, now))
}
