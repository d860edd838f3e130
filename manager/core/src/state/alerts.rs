//! Stores alerts, their channels and silences.

use super::{
    ObjectId, Refusal, State,
    records::alerts::{AlertChange, Alerts},
};
use std::sync::Arc;

impl State {
    /// Returns the alerts, their channels and silences.
    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    /// Returns a copy without alerts, channels or silences.
    pub fn without_alerts(&self) -> State {
        State { alerts: Arc::default(), ..self.clone() }
    }

    pub(super) fn change_alerts(&mut self, expected: u64, changes: &[AlertChange]) -> Result<(), Refusal> {
        let found = self.alerts.revision();
        if found != expected {
            return Err(Refusal::Stale { object: ObjectId::Cluster, expected, found });
        }
        Arc::make_mut(&mut self.alerts).apply(changes);
        Ok(())
    }
}
