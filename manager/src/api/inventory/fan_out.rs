//! Sends queries to nodes concurrently, each on a container stream.

use super::{InventoryService, views::hostname};
use futures::{StreamExt, future::join_all, stream};
use manager_core::state::State;
use proto::{
    model::{NodeId, TaskId},
    wire::{
        ContainerInput, ContainerRequest, NodeFailure, NodeQuery, NodeQueryResult, container_input,
        container_output::Kind, container_request::Action,
    },
};
use std::{collections::BTreeMap, time::Duration};
use tokio::{sync::Semaphore, time::timeout};
use tokio_util::sync::CancellationToken;

/// The time that one node has to respond.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// The queries of one request that are in flight. Waking all sessions of a large cluster at once stalls the leader.
const CONCURRENT_MAX: usize = 128;

impl InventoryService {
    /// Returns a result or a failure for each node.
    pub(super) async fn query_all(
        &self,
        state: &State,
        queries: BTreeMap<NodeId, NodeQuery>,
    ) -> (Vec<(NodeId, NodeQueryResult)>, Vec<NodeFailure>) {
        let permits = &Semaphore::new(CONCURRENT_MAX);
        let outcomes = join_all(queries.into_iter().map(|(node, query)| async move {
            let _permit = permits.acquire().await;
            let outcome = timeout(QUERY_TIMEOUT, self.query(node, query)).await;
            (node, outcome.unwrap_or_else(|_| Err(format!("it did not respond within {QUERY_TIMEOUT:?}"))))
        }));
        let (mut results, mut failures) = (Vec::new(), Vec::new());
        for (node, outcome) in outcomes.await {
            match outcome {
                Ok(result) => results.push((node, result)),
                Err(error) => {
                    failures.push(NodeFailure {
                        node_id: node.to_string(),
                        hostname: hostname(state, node),
                        error,
                    });
                }
            }
        }
        (results, failures)
    }

    async fn query(&self, node: NodeId, query: NodeQuery) -> Result<NodeQueryResult, String> {
        // An older node parses the ID before it reports that it is too old for the action.
        let request =
            ContainerRequest { task: TaskId::from_bits(0).to_string(), action: Some(Action::Query(query)) };
        let input = ContainerInput { kind: Some(container_input::Kind::Request(request)) };
        // The node's RPC ends with its input, so that stays open until the result has arrived.
        let done = CancellationToken::new();
        let _guard = done.clone().drop_guard();
        let inputs = stream::iter([Ok(input)]).chain(stream::pending()).take_until(done.cancelled_owned());
        let opened = self.containers.open(&self.hub, node, Box::pin(inputs)).await;
        let mut outputs = opened.map_err(|silence| silence.to_string())?;
        let output = outputs.next().await.transpose().map_err(|status| status.message().to_owned())?;
        // Reading the end of the stream avoids a reset, which HTTP/2 peers rate-limit.
        let _ = outputs.next().await;
        match output.and_then(|output| output.kind) {
            Some(Kind::QueryResult(result)) => Ok(result),
            Some(Kind::Refused(refusal)) => Err(refusal.reason),
            _ => Err("it closed the stream without a result".to_owned()),
        }
    }
}
