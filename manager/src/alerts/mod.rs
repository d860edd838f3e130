//! Records and delivers alerts. The daemon supplies the incidents, and the rules are in [`manager_core::alerts`].

mod checkpoint_file;
mod delivery;
mod heartbeat;
mod quorum;
pub mod send;
mod store;

pub(crate) use heartbeat::Heartbeats;

use crate::{clock::Clock, consensus::store::Store};
use checkpoint_file::CheckpointFile;
use delivery::Deliveries;
use futures::future::BoxFuture;
use manager_core::alerts::{self, Timing, Tracker};
use proto::model::{NodeId, alert::Incident};
use quorum::QuorumLoss;
use std::{collections::BTreeSet, path::Path};
use store::AlertStore;
use tracing::warn;

/// A manager at the start of a round.
pub struct ManagerView {
    pub(crate) store: Store,
    pub(crate) heartbeats: Heartbeats,
    pub(crate) node: NodeId,
    /// Its term, if it leads a quorum.
    pub(crate) term: Option<u64>,
    /// If it has no quorum, the other managers that respond.
    pub(crate) minority: Option<BTreeSet<NodeId>>,
}

impl ManagerView {
    /// Returns whether this manager is the one that evaluates health.
    pub fn evaluates(&self) -> bool {
        self.term.is_some() && alerts::is_active(&self.store.latest())
    }
}

/// A node's part in alerting. It outlives restarts of the manager, so that a forced new cluster still reports its recovery.
pub struct Alerting {
    timing: Timing,
    term: Option<u64>,
    tracker: Tracker,
    deliveries: Deliveries,
    quorum_loss: Option<QuorumLoss>,
    checkpoint_file: CheckpointFile,
    is_checkpoint_loaded: bool,
}

impl Alerting {
    /// Returns an idle instance. Dropping it ends its deliveries.
    pub fn new(timing: Timing, manager_dir: &Path) -> Self {
        Self {
            timing,
            term: None,
            tracker: Tracker::new(timing),
            deliveries: Deliveries::new(timing),
            quorum_loss: None,
            checkpoint_file: CheckpointFile::new(manager_dir),
            is_checkpoint_loaded: false,
        }
    }

    /// Ends the deliveries and the leader's timers, because the node has no running manager.
    pub fn pause(&mut self) {
        self.set_term(None);
        if let Some(loss) = &mut self.quorum_loss {
            loss.pause();
        }
    }

    /// Commits the transitions that are due, and starts deliveries. `incidents` is `None` if health is unknown.
    pub fn round(&mut self, manager: ManagerView, incidents: Option<Vec<Incident>>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.watch_quorum(&manager);
            self.set_term(manager.term.filter(|_| manager.evaluates()));
            if self.term.is_none() {
                return;
            }
            let store = AlertStore::Replicated(manager.store.clone());
            let mut is_evaluated = false;
            if let Some(incidents) = &incidents {
                let (tracker, now) = (&mut self.tracker, Clock::wall());
                let committed = store.commit(&mut |state| tracker.evaluate(state, incidents, now)).await;
                is_evaluated = committed.inspect_err(|error| warn!(%error, "cannot record alerts")).is_ok();
            }
            // A heartbeat means that a problem would be reported.
            self.deliveries.update(
                &store,
                &manager.store.latest(),
                is_evaluated.then_some(&manager.heartbeats),
            );
        })
    }

    fn set_term(&mut self, term: Option<u64>) {
        if self.term != term {
            (self.term, self.tracker) = (term, Tracker::new(self.timing));
            self.deliveries.stop();
        }
    }

    fn watch_quorum(&mut self, manager: &ManagerView) {
        let state = manager.store.latest();
        // A checkpoint needs the channels, which a starting manager does not have yet.
        if self.quorum_loss.is_none() && alerts::is_active(&state) {
            let saved = if self.is_checkpoint_loaded { Vec::new() } else { self.checkpoint_file.load() };
            self.is_checkpoint_loaded = true;
            if manager.minority.is_some() || !saved.is_empty() {
                self.quorum_loss =
                    Some(QuorumLoss::new(&state, self.timing, self.checkpoint_file.clone(), saved));
            }
        }
        if let Some(loss) = &mut self.quorum_loss {
            loss.evaluate(manager);
            if loss.is_over() {
                self.quorum_loss = None;
            }
        }
    }
}
