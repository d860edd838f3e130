//! Queries nodes, and describes those that fail for a response.

use super::{InventoryService, views::hostname};
use crate::dispatcher::{QUERY_TIMEOUT, QueryError};
use manager_core::state::State;
use proto::{
    model::NodeId,
    wire::{NodeFailure, NodeQuery, NodeQueryResult},
};
use std::collections::BTreeMap;

impl InventoryService {
    /// Returns a result or a failure for each node.
    pub(super) async fn query_all(
        &self,
        state: &State,
        queries: BTreeMap<NodeId, NodeQuery>,
    ) -> (Vec<(NodeId, NodeQueryResult)>, Vec<NodeFailure>) {
        partition(state, self.refresh.queries.query_all(queries, QUERY_TIMEOUT).await)
    }
}

/// Separates results from failures.
pub(super) fn partition(
    state: &State,
    outcomes: Vec<(NodeId, Result<NodeQueryResult, QueryError>)>,
) -> (Vec<(NodeId, NodeQueryResult)>, Vec<NodeFailure>) {
    let (mut results, mut failures) = (Vec::new(), Vec::new());
    for (node, outcome) in outcomes {
        match outcome {
            Ok(result) => results.push((node, result)),
            Err(error) => failures.push(NodeFailure {
                node_id: node.to_string(),
                hostname: hostname(state, node),
                error: error.to_string(),
            }),
        }
    }
    (results, failures)
}
