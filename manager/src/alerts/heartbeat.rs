//! Calls heartbeat URLs. Only a change of the outcome is written to Raft.

use super::{send::send, store::AlertStore};
use crate::clock::Clock;
use manager_core::alerts::{Timing, record_attempt, test_message};
use proto::{
    model::{Timestamp, alert::ChannelSpec},
    wire,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::time::sleep;
use tracing::warn;

/// The time of this manager's last successful heartbeat, by channel name. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Heartbeats(Arc<Mutex<BTreeMap<String, Timestamp>>>);

impl Heartbeats {
    /// Adds the times that the state lacks.
    pub(crate) fn fill(&self, channels: &mut [wire::AlertChannel]) {
        for channel in channels {
            let last = self.lock().get(&channel.name).copied().unwrap_or_default();
            channel.delivered_at = channel.delivered_at.max(last.0);
        }
    }

    /// Forgets a removed channel.
    pub(crate) fn remove(&self, name: &str) {
        self.lock().remove(name);
    }

    /// Sends a channel's heartbeats while this manager leads a quorum.
    pub(super) async fn run(self, store: AlertStore, spec: Arc<ChannelSpec>, timing: Timing) {
        while let Ok(message) = store.current().await.map(|state| test_message(&state, &spec, Clock::wall()))
        {
            let (cause, retry_after) = match send(&spec, &message).await {
                Ok(()) => {
                    self.lock().insert(spec.name.to_string(), message.at);
                    (String::new(), None)
                }
                Err(error) => (error.cause, error.retry_after),
            };
            let recorded =
                store.commit(&mut |state| record_attempt(state, &spec, None, &cause, message.at)).await;
            if let Err(error) = recorded {
                warn!(channel = %spec.name, %error, "cannot record the outcome of a heartbeat");
            }
            sleep(timing.heartbeat().max(retry_after.unwrap_or_default())).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Timestamp>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
