//! Replicated volumes on the leader: the nodes' reports, and the loop that decides from them.
//!
//! The rules are in [`manager_core::replication`], and the nodes' side is in the daemon.

mod decisions;
mod listing;
mod reports;
mod service;

use crate::{clock::RandomIds, consensus::store::Store, dispatcher::Hub, images::Images};
use manager_core::{replication::Reports, state::State};
use proto::{
    model::{IdSource, NodeId},
    wire::{ManagerMessage, ReplicationDemand, manager_message::Kind},
};
use reports::ReportTable;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, timeout},
};

/// How long a request waits for the nodes to check their support.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The leader's part in volume replication. Clones share it.
#[derive(Clone)]
pub struct Replication {
    store: Store,
    hub: Hub,
    images: Images,
    table: watch::Sender<ReportTable>,
    /// Serializes probes, because a node confirms only the latest.
    probing: Arc<Mutex<()>>,
}

impl Replication {
    pub(crate) fn new(store: Store, hub: Hub, images: Images) -> Self {
        Self { store, hub, images, table: watch::Sender::default(), probing: Arc::default() }
    }

    /// Returns the nodes' latest reports.
    pub(crate) fn reports(&self, state: &State) -> Reports {
        let (table, now) = (self.table.borrow(), Instant::now());
        let reports = state.nodes().filter_map(|node| {
            let report = table.get(node.id, now).and_then(|entry| entry.report.clone());
            Some((node.id, report?))
        });
        reports.collect()
    }

    /// Makes the connected nodes check their support again, and waits a limited time for their reports.
    pub(crate) async fn probe_nodes(&self) {
        let probe = async {
            let _turn = self.probing.lock().await;
            let id = (RandomIds.next_bits() as u64).max(1);
            let nodes = self.demand_reports(&self.store.latest(), id, |_| true);
            let mut table = self.table.subscribe();
            let is_complete = |table: &ReportTable| {
                let now = Instant::now();
                nodes.iter().all(|node| table.get(*node, now).is_some_and(|entry| entry.probe_id == id))
            };
            // The sender lives as long as `self`.
            let _ = table.wait_for(is_complete).await;
        };
        // The rules handle a node without a report.
        let _ = timeout(PROBE_TIMEOUT, probe).await;
    }

    /// Sends a demand in the sessions of the selected nodes, and returns those to which it was sent.
    fn demand_reports(&self, state: &State, probe_id: u64, selects: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let send = |node: NodeId| {
            let message = ManagerMessage { kind: Some(Kind::Replication(ReplicationDemand { probe_id })) };
            self.hub.outbound(node).is_some_and(|(_, session)| session.try_send(Ok(message)).is_ok())
        };
        let nodes = state.nodes().map(|node| node.id);
        nodes.filter(|&node| selects(node) && send(node)).collect()
    }
}
