//! Reports a lost quorum and its return, by running the leader's rules on a private copy of the last state.

use super::{
    ManagerView,
    checkpoint_file::CheckpointFile,
    delivery::Deliveries,
    store::{AlertStore, LocalState},
};
use crate::clock::Clock;
use manager_core::{
    alerts::{Timing, Tracker, quorum_incident},
    state::{State, records::alerts::AlertChange},
};

/// Lasts from the loss of quorum until the recovery is delivered.
pub(super) struct QuorumLoss {
    state: LocalState,
    tracker: Tracker,
    deliveries: Deliveries,
}

impl QuorumLoss {
    /// Continues from the checkpoint `saved`, which is empty for a new loss.
    pub(super) fn new(last: &State, timing: Timing, file: CheckpointFile, saved: Vec<AlertChange>) -> Self {
        let state = LocalState::new(last.without_alerts());
        state.change(&mut |state| state.alerts().follow_settings(last.alerts()));
        state.change(&mut |_| saved.clone());
        // Detached, so that it saves the last change after the state is dropped.
        tokio::spawn(file.follow(state.watch(), saved));
        Self { state, tracker: Tracker::new(timing), deliveries: Deliveries::new(timing) }
    }

    pub(super) fn evaluate(&mut self, manager: &ManagerView) {
        let (replicated, tracker) = (manager.store.latest(), &mut self.tracker);
        // A manager that is starting has no state yet.
        if replicated.cluster().is_some() {
            self.state.change(&mut |state| state.alerts().follow_settings(replicated.alerts()));
        }
        self.state.change(&mut |state| {
            let lost =
                manager.minority.as_ref().and_then(|others| quorum_incident(state, manager.node, others));
            tracker.evaluate(state, lost.as_slice(), Clock::wall())
        });
        self.deliveries.update(&AlertStore::Local(self.state.clone()), &self.state.snapshot(), None);
    }

    pub(super) fn pause(&mut self) {
        self.deliveries.stop();
    }

    pub(super) fn is_over(&self) -> bool {
        self.tracker.is_idle() && self.state.snapshot().alerts().is_idle()
    }
}
