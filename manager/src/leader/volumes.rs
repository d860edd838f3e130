//! Refreshes the volume records in the background, to notice what users and containers do on the nodes.

use crate::dispatcher::{QueryError, VolumeRefresh};
use manager_core::state::derived::claims::is_awaited;
use proto::{aligned_timer::nap, model::NodeId};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;
use tracing::debug;

const TICK: Duration = Duration::from_secs(1);
/// The period while a pending task may be waiting for data.
const AWAITED_PERIOD: Duration = Duration::from_secs(3);
const IDLE_PERIOD: Duration = Duration::from_secs(60);
/// Stretches the period in a large cluster, to at most 50 queries a second.
const PERIOD_PER_NODE: Duration = Duration::from_millis(20);

/// Runs until it is dropped with the leadership.
pub(super) async fn run(refresh: &VolumeRefresh) {
    let mut schedule = Schedule { queried: BTreeMap::new(), round_at: Instant::now() };
    loop {
        nap(TICK).await;
        for node in refresh.queries.hub.stale_volumes.take() {
            schedule.queried.remove(&node);
        }
        let sessions = refresh.queries.containers.sessions();
        let due = schedule.take_due(sessions, is_awaited(&refresh.store.latest()), Instant::now());
        if due.is_empty() {
            continue;
        }
        match refresh.nodes(due, &refresh.mounted_paths()).await {
            // A node that is busy starting is retried at once.
            Ok(refreshed) => schedule
                .queried
                .retain(|node, _| !matches!(refreshed.failures.get(node), Some(QueryError::Timeout(_)))),
            Err(error) => {
                debug!(%error, "volume records not refreshed");
                schedule.queried.clear();
            }
        }
    }
}

/// Decides when each node is queried.
struct Schedule {
    /// The session in which each node was queried in this round.
    queried: BTreeMap<NodeId, u64>,
    round_at: Instant,
}

impl Schedule {
    /// Returns the nodes with a new session, or all connected ones once a period.
    fn take_due(&mut self, sessions: BTreeMap<NodeId, u64>, is_awaited: bool, now: Instant) -> Vec<NodeId> {
        let period = if is_awaited { AWAITED_PERIOD } else { IDLE_PERIOD };
        let nodes = u32::try_from(sessions.len()).unwrap_or(u32::MAX);
        if now - self.round_at >= period.max(PERIOD_PER_NODE * nodes) {
            self.queried.clear();
            self.round_at = now;
        }
        let due =
            sessions.keys().copied().filter(|node| self.queried.get(node) != sessions.get(node)).collect();
        self.queried = sessions;
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_queried_when_it_registers_and_more_often_while_a_task_waits() {
        let start = Instant::now();
        let mut schedule = Schedule { queried: BTreeMap::new(), round_at: start };
        for (second, session, is_awaited, due) in [
            (0, 2, false, 2),
            (5, 2, false, 0),
            (6, 3, false, 1),
            (7, 3, true, 2),
            (8, 3, true, 0),
            (67, 3, false, 2),
        ] {
            let sessions = [(NodeId::from_bits(1), 1), (NodeId::from_bits(2), session)].into();
            let now = start + Duration::from_secs(second);
            assert_eq!(schedule.take_due(sessions, is_awaited, now).len(), due, "at {second} s");
        }
    }
}
