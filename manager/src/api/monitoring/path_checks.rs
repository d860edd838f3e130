//! Checks the data path of a node on request, and repeats the check until it passes.
//!
//! Without encryption, the periodic probes cover only nodes that share a network, which a new node does not.

use super::view::can_report;
use crate::{consensus::store::Store, dispatcher::NodeQueries};
use manager_core::{networks::data_path, state::State};
use proto::{
    model::{EncryptionStage, Node, NodeId, VNIS},
    wire::{CheckDataPathResponse, HealthSignals, NodeQuery, PathEndpoint, PathQuery},
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::time::sleep;

/// The most nodes that one node is checked against.
const PEERS_MAX: usize = 32;
/// Longer than a node waits for WireGuard and for replies.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);
const REPEAT_DELAY: Duration = Duration::from_secs(5);
/// Checks take turns with this many VNIs below those of networks, because a node keeps its device for some seconds.
const VNI_COUNT: u32 = 1024;

pub(super) struct PathChecks {
    store: Store,
    queries: NodeQueries,
    started: AtomicU32,
    /// The last result of each node whose check has failed.
    failed: Mutex<BTreeMap<NodeId, CheckDataPathResponse>>,
}

impl PathChecks {
    pub(super) fn new(store: Store, queries: NodeQueries) -> Arc<Self> {
        Arc::new(Self { store, queries, started: AtomicU32::new(0), failed: Mutex::default() })
    }

    /// Checks a node, and keeps checking it in the background if there is a fault.
    pub(super) async fn check(self: &Arc<Self>, node: NodeId) -> CheckDataPathResponse {
        let result = self.run(node).await;
        if !has_faults(&result) {
            self.failed().remove(&node);
        } else if self.failed().insert(node, result.clone()).is_none() {
            tokio::spawn(repeat(Arc::downgrade(self), node));
        }
        result
    }

    /// Adds the faults of failed checks to the nodes' own signals.
    pub(super) fn add_faults(&self, signals: &mut HealthSignals) {
        for (id, faults) in self.failed().values().flat_map(|result| &result.nodes) {
            if let Some(own) = signals.nodes.get_mut(id) {
                own.unreachable_node_ids.extend_from_slice(&faults.unreachable_node_ids);
                own.unreachable_node_ids.sort();
                own.unreachable_node_ids.dedup();
                own.path_mtus.extend(faults.path_mtus.clone());
            }
        }
    }

    async fn run(&self, node: NodeId) -> CheckDataPathResponse {
        let vni = VNIS.start() - 1 - self.started.fetch_add(1, Ordering::Relaxed) % VNI_COUNT;
        let queries = plan(&self.store.snapshot(), node, vni);
        let mut result = CheckDataPathResponse::default();
        for (node, outcome) in self.queries.query_all(queries, CHECK_TIMEOUT).await {
            match outcome {
                Ok(outcome) => result.nodes.extend(outcome.path.map(|path| (node.to_string(), path))),
                Err(error) => _ = result.errors.insert(node.to_string(), error.to_string()),
            }
        }
        // A node that took no part had no device to reply with.
        for signals in result.nodes.values_mut() {
            signals.unreachable_node_ids.retain(|peer| !result.errors.contains_key(peer));
        }
        result
    }

    fn failed(&self) -> MutexGuard<'_, BTreeMap<NodeId, CheckDataPathResponse>> {
        // Entries are replaced whole.
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Repeats a check until it finds no fault, which includes the loss of the node or of the leadership.
async fn repeat(checks: Weak<PathChecks>, node: NodeId) {
    loop {
        sleep(REPEAT_DELAY).await;
        let Some(checks) = checks.upgrade() else { return };
        let result = checks.run(node).await;
        let mut failed = checks.failed();
        match failed.get_mut(&node) {
            Some(last) if has_faults(&result) => *last = result,
            _ => return drop(failed.remove(&node)),
        }
    }
}

fn has_faults(result: &CheckDataPathResponse) -> bool {
    result.nodes.values().any(|it| !it.unreachable_node_ids.is_empty() || !it.path_mtus.is_empty())
}

/// Returns the query for a node and for each of its peers. It is empty if the node has no peer that can take part.
fn plan(state: &State, id: NodeId, vni: u32) -> BTreeMap<NodeId, NodeQuery> {
    let address = |node: &Arc<Node>| Some((node.id, data_path(node).filter(|_| can_report(node))?));
    let Some(own) = state.node(id).and_then(address) else { return BTreeMap::new() };
    let peers = state.nodes().filter_map(address);
    let peers = peers.filter(|(peer, addr)| *peer != id && addr.is_ipv4() == own.1.is_ipv4()).take(PEERS_MAX);
    let endpoints = [own].into_iter().chain(peers).zip(1..).map(|((node, addr), index)| {
        (node, PathEndpoint { node_id: node.to_string(), index, addr: addr.to_string() })
    });
    let mut peers: BTreeMap<NodeId, PathEndpoint> = endpoints.collect();
    let Some(own) = peers.remove(&id).filter(|_| !peers.is_empty()) else { return BTreeMap::new() };
    let stage = state.cluster().and_then(|cluster| cluster.encryption).map(|it| it.stage);
    let vni = if stage == Some(EncryptionStage::On) { 0 } else { vni };
    let query = |own: &PathEndpoint, peers| NodeQuery {
        path: Some(PathQuery { vni, own: Some(own.clone()), peers }),
        ..Default::default()
    };
    let others = peers.iter().map(|(node, peer)| (*node, query(peer, vec![own.clone()])));
    others.chain([(id, query(&own, peers.values().cloned().collect()))]).collect()
}
