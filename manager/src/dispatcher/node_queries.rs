//! Sends queries to nodes concurrently, each on a container stream.

use super::{Containers, Hub, Silence};
use futures::{StreamExt, future::join_all, stream};
use proto::{
    model::{NodeId, TaskId},
    wire::{
        ContainerInput, ContainerRequest, NodeQuery, NodeQueryResult, container_input,
        container_output::Kind, container_request::Action,
    },
};
use std::{collections::BTreeMap, time::Duration};
use tokio::{sync::Semaphore, time::timeout};
use tokio_util::sync::CancellationToken;

/// The time that a node has to respond to an ordinary query.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// The queries of one request that are in flight. Waking all sessions of a large cluster at once stalls the leader.
const CONCURRENT_MAX: usize = 128;
/// How long a query waits for its turn, so that many unresponsive nodes cannot exhaust an RPC's deadline.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

/// Why a node returned no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// It cannot be queried.
    #[error(transparent)]
    Silence(#[from] Silence),
    /// It took too long.
    #[error("it did not respond within {0:?}")]
    Timeout(Duration),
    /// It reported an error.
    #[error("{0}")]
    Failed(String),
}

/// The leader's client for node queries.
#[derive(Clone)]
pub struct NodeQueries {
    /// The agents' sessions.
    pub hub: Hub,
    /// The streams that carry the queries.
    pub containers: Containers,
}

impl NodeQueries {
    /// Returns a result or an error for each node.
    pub async fn query_all(
        &self,
        queries: BTreeMap<NodeId, NodeQuery>,
        limit: Duration,
    ) -> Vec<(NodeId, Result<NodeQueryResult, QueryError>)> {
        let permits = &Semaphore::new(CONCURRENT_MAX);
        let outcomes = queries.into_iter().map(|(node, query)| async move {
            match timeout(QUEUE_TIMEOUT, permits.acquire()).await {
                Ok(_permit) => (node, self.query(node, query, limit).await),
                Err(_) => (node, Err(QueryError::Timeout(QUEUE_TIMEOUT))),
            }
        });
        join_all(outcomes).await
    }

    /// Queries one node.
    pub async fn query(
        &self,
        node: NodeId,
        query: NodeQuery,
        limit: Duration,
    ) -> Result<NodeQueryResult, QueryError> {
        timeout(limit, self.exchange(node, query)).await.unwrap_or(Err(QueryError::Timeout(limit)))
    }

    async fn exchange(&self, node: NodeId, query: NodeQuery) -> Result<NodeQueryResult, QueryError> {
        // The node parses the ID before it reads the action.
        let request =
            ContainerRequest { task: TaskId::from_bits(0).to_string(), action: Some(Action::Query(query)) };
        let input = ContainerInput { kind: Some(container_input::Kind::Request(request)) };
        // The node's RPC ends with its input, so that stays open until the result has arrived.
        let done = CancellationToken::new();
        let _guard = done.clone().drop_guard();
        let inputs = stream::iter([Ok(input)]).chain(stream::pending()).take_until(done.cancelled_owned());
        let mut outputs = self.containers.open(&self.hub, node, Box::pin(inputs)).await?;
        let output = outputs.next().await.transpose();
        let output = output.map_err(|status| QueryError::Failed(status.message().to_owned()))?;
        // Reading the end of the stream avoids a reset, which HTTP/2 peers rate-limit.
        let _ = outputs.next().await;
        match output.and_then(|output| output.kind) {
            Some(Kind::QueryResult(result)) => Ok(result),
            Some(Kind::Refused(refusal)) => Err(QueryError::Failed(refusal.reason)),
            _ => Err(Silence::Lost.into()),
        }
    }
}
