//! The responses of routed services that the proxies report, by which updates and releases are judged.

use manager_core::{
    dispatch::edge_proxies::has_proxy,
    releases::RouteRates,
    state::{State, Transaction},
    updater::{ErrorRates, Latencies, Responses},
};
use proto::{
    model::{NodeId, Timestamp},
    wire::ServiceRequests,
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// The counts of one leadership term. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct ResponseCounts {
    rates: Arc<Mutex<Rates>>,
    due: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Rates {
    updates: ErrorRates,
    releases: RouteRates,
}

impl ResponseCounts {
    /// Waits until there are new counts for a service or stack that is being updated. Cancel safe.
    pub async fn due(&self) {
        self.due.notified().await;
    }

    /// Returns the results of the 5xx checks of updates and releases.
    pub fn judge(&self, state: &State, now: Timestamp) -> Vec<Transaction> {
        let mut rates = self.lock();
        let mut transactions = rates.updates.judge(state, now);
        transactions.extend(rates.releases.judge(state, &rates.updates, now));
        transactions
    }

    /// Adds the counts of a node's report, if the node has a proxy.
    pub(super) fn record(&self, state: &State, node: NodeId, reported: &[ServiceRequests], now: Timestamp) {
        if reported.is_empty() || !has_proxy(state, node) {
            return;
        }
        let mut rates = self.lock();
        let mut is_due = false;
        for requests in reported {
            let Some(service) = requests.service_id.parse().ok().and_then(|id| state.service(id)) else {
                continue;
            };
            for version in &requests.versions {
                let latencies = Latencies::new(&version.latency);
                let responses = Responses { total: version.total, errors: version.errors, latencies };
                is_due |= rates.updates.record(service, version.task_version, responses, now);
                is_due |= rates.releases.record(state, service, responses, now);
            }
        }
        rates.updates.prune(state);
        rates.releases.prune(state);
        if is_due {
            self.due.notify_one();
        }
    }

    /// Drops all counts, when the leadership changes.
    pub(super) fn clear(&self) {
        *self.lock() = Rates::default();
    }

    fn lock(&self) -> MutexGuard<'_, Rates> {
        // The counts are valid after each single addition.
        self.rates.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use manager_core::testing::{TestHarness, node, service};
    use proto::wire::VersionResponses;

    #[test]
    fn only_a_node_with_a_proxy_can_fail_an_update() {
        let mut harness = TestHarness::new();
        let [proxy, worker] = [node(1).manager(), node(2)].map(|node| harness.add(node));
        let web = harness.create(service("web").route("shop.test", 8000));
        harness.settle();
        harness.update_image(web, "app:2");
        let task_version = harness.service(web).task_version;
        let versions = vec![VersionResponses { task_version, total: 100, errors: 100, latency: Vec::new() }];
        let reported = [ServiceRequests { service_id: web.to_string(), versions, ..Default::default() }];
        let counts = ResponseCounts::default();
        for (node, failures) in [(worker, 0), (proxy, 1)] {
            counts.record(&harness.state, node, &reported, harness.now);
            assert_eq!(counts.due().now_or_never().is_some(), failures > 0);
            assert_eq!(counts.judge(&harness.state, harness.now).len(), failures);
        }
    }
}
