//! The nodes' data path configuration, computed once for each state, and their reports on their WireGuard devices.

use manager_core::{
    encryption::{DataPaths, Reports},
    state::State,
};
use proto::model::{NodeId, TunnelReport};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::sync::Notify;

/// The configuration and the reports of one leadership term. Clones share them.
#[derive(Clone, Default)]
pub struct Tunnels {
    shared: Arc<Mutex<Shared>>,
    reported: Arc<Notify>,
}

#[derive(Default)]
struct Shared {
    paths: DataPaths,
    /// Each node's last report, with the number of its session.
    reports: BTreeMap<NodeId, (u64, Arc<TunnelReport>)>,
}

impl Tunnels {
    /// Returns the last report of each node that has a session.
    pub fn reports(&self) -> Reports {
        self.lock().reports.iter().map(|(&node, (_, report))| (node, report.clone())).collect()
    }

    /// Waits for a report that has arrived since the previous call. Cancel safe.
    pub async fn reported(&self) {
        self.reported.notified().await;
    }

    /// Returns the configuration of a state or a later one, and whether all sessions must be woken to send changed peers.
    pub(super) fn follow(&self, state: &State) -> (DataPaths, bool) {
        let mut shared = self.lock();
        let paths = shared.paths.next(state);
        let is_changed = paths.peers_differ_from(&shared.paths);
        shared.paths = paths.clone();
        if !paths.is_encrypted() {
            shared.reports.clear();
        }
        (paths, is_changed)
    }

    /// Records a node's report, unless encryption is off or a later session of the node has reported.
    pub(super) fn record(&self, node: NodeId, session: u64, report: TunnelReport) {
        let mut shared = self.lock();
        if shared.paths.is_encrypted() && shared.reports.get(&node).is_none_or(|(known, _)| *known <= session)
        {
            shared.reports.insert(node, (session, Arc::new(report)));
            self.reported.notify_one();
        }
    }

    /// Drops the report of a session that has ended, because the node may come back in another state.
    pub(super) fn forget_session(&self, node: NodeId, session: u64) {
        let mut shared = self.lock();
        if shared.reports.get(&node).is_some_and(|(known, _)| *known == session) {
            shared.reports.remove(&node);
        }
    }

    /// Drops everything, when the leadership changes.
    pub(super) fn clear(&self) {
        *self.lock() = Shared::default();
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        // A panic leaves the previous configuration, from which the next one can be computed.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use manager_core::{encryption, testing::TestHarness};
    use proto::model::DataPathSpec;

    const NODE: NodeId = NodeId::from_bits(1);

    fn set_encrypted(harness: &mut TestHarness, tunnels: &Tunnels, encrypted: bool) {
        let encryption =
            encryption::at_init(&DataPathSpec { encrypted, ..DataPathSpec::default() }, harness.now);
        harness.edit_cluster(|cluster| cluster.encryption = encryption);
        tunnels.follow(&harness.state);
    }

    #[test]
    fn a_report_lasts_as_long_as_its_session_and_encryption() {
        let (mut harness, tunnels) = (TestHarness::new(), Tunnels::default());
        tunnels.record(NODE, 1, TunnelReport::default());
        assert!(tunnels.reports().is_empty() && tunnels.reported().now_or_never().is_none());

        set_encrypted(&mut harness, &tunnels, true);
        tunnels.record(NODE, 2, TunnelReport::default());
        tunnels.record(NODE, 1, TunnelReport { mtu: Some(1300), ..TunnelReport::default() });
        tunnels.forget_session(NODE, 1);
        assert_eq!(*tunnels.reports()[&NODE], TunnelReport::default());
        assert!(tunnels.reported().now_or_never().is_some());
        tunnels.forget_session(NODE, 2);
        assert!(tunnels.reports().is_empty());

        tunnels.record(NODE, 3, TunnelReport::default());
        set_encrypted(&mut harness, &tunnels, false);
        assert!(tunnels.reports().is_empty());
    }
}
