//! Collects and caches the nodes' health signals.

use super::view::Reports;
use crate::dispatcher::{NodeQueries, QUERY_TIMEOUT, QueryError};
use futures::{FutureExt, future::BoxFuture};
use proto::{
    model::NodeId,
    wire::{NodeQuery, NodeSignals},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

/// How long signals are cached at least.
const CACHE_TIME_MIN: Duration = Duration::from_secs(2);
/// Large clusters cache longer, so that clients cause at most 100 queries a second.
const CACHE_TIME_PER_NODE: Duration = Duration::from_millis(10);
/// How long callers wait for nodes whose last query timed out.
const RETRY_WAIT: Duration = Duration::from_millis(200);

pub(super) struct Collector {
    queries: NodeQueries,
    /// The last reports and their expiry. Locked during a fetch, so that concurrent callers share it.
    cache: Mutex<Option<(Instant, Arc<Reports>)>>,
    /// The nodes whose last query timed out.
    timed_out: Arc<Mutex<BTreeSet<NodeId>>>,
}

impl Collector {
    pub(super) fn new(queries: NodeQueries) -> Self {
        Self { queries, cache: Mutex::new(None), timed_out: Arc::default() }
    }

    /// Returns recent reports. An unresponsive node delays only the first fetch by the full timeout.
    pub(super) async fn reports(&self, mut nodes: BTreeSet<NodeId>) -> Arc<Reports> {
        let mut cache = self.cache.lock().await;
        if let Some((expiry, reports)) = &*cache
            && Instant::now() < *expiry
        {
            return reports.clone();
        }
        let lifetime = CACHE_TIME_MIN.max(CACHE_TIME_PER_NODE * nodes.len() as u32);
        let suspects: BTreeSet<NodeId> = {
            let mut timed_out = self.timed_out.lock().await;
            timed_out.retain(|node| nodes.contains(node));
            timed_out.clone()
        };
        // The retry outlives the wait, so that the next fetch includes a node that is only slow.
        let retry = timeout(RETRY_WAIT, tokio::spawn(self.query(&suspects)));
        let mut signals = self.query(&(&nodes - &suspects)).await;
        if let Ok(Ok(recovered)) = retry.await {
            signals.extend(recovered);
        }
        for (node, _) in &signals {
            nodes.remove(node);
        }
        let reports = Arc::new(Reports { signals, silent: nodes.into_iter().collect() });
        *cache = Some((Instant::now() + lifetime, reports.clone()));
        reports
    }

    /// Returns the signals of the nodes that respond, and records the timeouts.
    fn query(&self, nodes: &BTreeSet<NodeId>) -> BoxFuture<'static, Vec<(NodeId, NodeSignals)>> {
        let query = NodeQuery { signals: true, ..Default::default() };
        let requests = nodes.iter().map(|node| (*node, query.clone())).collect();
        let (queries, timed_out) = (self.queries.clone(), self.timed_out.clone());
        async move {
            let outcomes = queries.query_all(requests, QUERY_TIMEOUT).await;
            let mut timed_out = timed_out.lock().await;
            let mut signals = Vec::new();
            for (node, outcome) in outcomes {
                if matches!(outcome, Err(QueryError::Timeout(_))) {
                    timed_out.insert(node);
                } else {
                    timed_out.remove(&node);
                }
                signals.extend(outcome.ok().and_then(|result| result.signals).map(|it| (node, it)));
            }
            signals
        }
        .boxed()
    }
}
