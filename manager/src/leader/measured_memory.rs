//! Records the memory that tasks use, while this manager is the leader.

use crate::{
    clock::Clock,
    consensus::store::Store,
    dispatcher::{NodeQueries, QUERY_TIMEOUT},
};
use manager_core::measured_memory::{self, Recorder, Sample};
use proto::{aligned_timer::nap, wire::NodeQuery};
use std::time::Duration;
use tracing::debug;

/// The interval of the nodes' samples.
const PERIOD: Duration = Duration::from_secs(30);
/// Stretches the period in a large cluster, to at most 50 queries a second.
const PERIOD_PER_NODE: Duration = Duration::from_millis(20);

/// Runs until it is dropped with the leadership.
pub(super) async fn run(store: &Store, queries: &NodeQueries, clock: Clock) {
    let mut recorder = Recorder::default();
    loop {
        nap(PERIOD.max(PERIOD_PER_NODE * store.latest().nodes().count() as u32)).await;
        let query = NodeQuery { task_memory: true, ..Default::default() };
        let nodes = measured_memory::nodes_to_query(&store.latest());
        let results =
            queries.query_all(nodes.into_iter().map(|node| (node, query.clone())).collect(), QUERY_TIMEOUT);
        let samples = results.await.into_iter().flat_map(|(node, result)| {
            let services = result.unwrap_or_default().task_memory.into_iter();
            services.filter_map(move |(service, bytes)| {
                Some(Sample { node, service: service.parse().ok()?, bytes })
            })
        });
        let transaction = recorder.record(&store.latest(), samples, clock.now());
        if let Some(transaction) = transaction
            && let Err(error) = store.propose(transaction).await
        {
            debug!(%error, "measured memory not recorded");
        }
    }
}
