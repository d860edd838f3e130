//! The leader's loop: commits what the rules decide from the nodes' reports.

use super::{Replication, reports::ReportTable};
use crate::{
    clock::{Clock, RandomIds},
    consensus::store::ProposeError,
};
use futures::future::join_all;
use manager_core::{
    replication::{decide, groups_on, is_used},
    state::State,
};
use proto::aligned_timer::nap;
use replication_core::group::{Group, GroupId};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info, warn};

const TICK: Duration = Duration::from_secs(1);
/// The minimum interval between passes.
const REPORT_DEBOUNCE: Duration = Duration::from_millis(5);
/// The same if only the state has changed.
const STATE_DEBOUNCE: Duration = Duration::from_millis(50);

/// Drops the reports with the leadership.
struct ClearOnDrop<'a>(&'a Replication);

impl Drop for ClearOnDrop<'_> {
    fn drop(&mut self) {
        self.0.table.send_replace(ReportTable::default());
    }
}

impl Replication {
    /// Runs until it is dropped with the leadership.
    pub(crate) async fn run(&self) {
        let _clear = ClearOnDrop(self);
        let (mut states, mut reports) = (self.store.watch(), self.table.subscribe());
        let mut tick_at = Instant::now();
        loop {
            states.mark_unchanged();
            let now = Instant::now();
            let has_groups = reports.borrow_and_update().has_groups(now);
            let is_active = has_groups || is_used(&self.store.latest());
            if is_active {
                if now >= tick_at {
                    tick_at = now + TICK;
                    self.wake_nodes(now);
                }
                self.commit_decisions().await;
                sleep(REPORT_DEBOUNCE).await;
            }
            let state_change = async {
                if is_active {
                    sleep(STATE_DEBOUNCE).await
                } else {
                    nap(TICK).await
                }
                states.changed().await
            };
            tokio::select! {
                // All are cancel safe.
                changed = state_change => if changed.is_err() { return },
                _ = reports.changed() => {}
                () = sleep_until(tick_at), if is_active => {}
            }
        }
    }

    /// Makes all nodes report while replication is used, because any of them may become a standby.
    fn wake_nodes(&self, now: Instant) {
        let state = self.store.latest();
        if is_used(&state) {
            self.demand_reports(&state, 0, |node| !self.table.borrow().is_polling(node, now));
        }
    }

    async fn commit_decisions(&self) {
        let state = self.store.latest();
        let transactions = decide(&state, &self.reports(&state), Clock::wall(), &mut RandomIds);
        if transactions.is_empty() {
            return;
        }
        // Proposed separately, so that a stale one delays no other group.
        let proposals = Vec::from_iter(transactions.into_iter().map(|it| self.store.propose(it)));
        for outcome in join_all(proposals).await {
            match outcome {
                Ok(_) => {}
                Err(ProposeError::Refused(refusal)) => debug!(%refusal, "replication decision was stale"),
                Err(error) => warn!(%error, "cannot store a replication decision; retrying"),
            }
        }
        log_changes(&state, &self.store.latest());
    }
}

fn log_changes(before: &State, after: &State) {
    let mut old = groups(before);
    for (id, Group { pair, volumes, .. }) in groups(after) {
        let from = old.remove(&id).map(|group| group.pair);
        let event = match from {
            None => "replication started",
            Some(from) if from.primary.node != pair.primary.node => "standby promoted",
            Some(from) if from.standby != pair.standby => "standby changed",
            Some(from) if from != *pair => "replication phase changed",
            Some(_) => continue,
        };
        info!(
            group = %id,
            volumes = ?volumes.keys(),
            epoch = pair.epoch,
            primary = %pair.primary.node,
            standby = pair.standby.map(|standby| standby.node.to_string()),
            from = from.map(|from| format!("{:?}", from.phase)),
            to = ?pair.phase,
            "{event}"
        );
    }
    for id in old.keys() {
        info!(group = %id, "replication ended");
    }
}

fn groups(state: &State) -> BTreeMap<GroupId, &Group> {
    state.nodes().flat_map(|node| groups_on(state, node.id)).map(|group| (group.id, group)).collect()
}
