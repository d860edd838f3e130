//! Measures the round-trip times to the other managers.

use super::RaftId;
use manager_core::cluster::latency::{RoundTrips, allowance};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

/// How long an RPC continues after its caller has given up, so that a slow link is measured.
pub(crate) const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a manager counts as responding after its last response, in addition to its round trip.
const RESPONSE_AGE_MAX: Duration = Duration::from_secs(3);

/// The recent RPCs to each manager. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Latencies(Arc<Mutex<BTreeMap<RaftId, (Instant, RoundTrips)>>>);

impl Latencies {
    /// Records a response to an RPC that started at `sent`.
    pub fn record(&self, id: RaftId, sent: Instant) {
        let (mut peers, now) = (self.lock(), Instant::now());
        let (responded, round_trips) = peers.entry(id).or_insert_with(|| (now, RoundTrips::default()));
        *responded = now;
        round_trips.record(now - sent);
    }

    /// Returns the round-trip time of each manager that has responded recently.
    pub fn responding(&self) -> BTreeMap<RaftId, Duration> {
        let peers = self.lock();
        let recent = peers.iter().filter(|(_, (at, it))| at.elapsed() < RESPONSE_AGE_MAX + it.estimate());
        recent.map(|(id, (_, round_trips))| (*id, round_trips.estimate())).collect()
    }

    /// Returns the last known round-trip time to a manager, or zero.
    pub fn estimate(&self, id: RaftId) -> Duration {
        self.lock().get(&id).map_or(Duration::ZERO, |(_, it)| it.estimate())
    }

    /// Returns the allowance for one round trip to the most distant of them.
    pub fn allowance(&self) -> Duration {
        allowance(self.responding().into_values().max().unwrap_or_default())
    }

    /// Extends the timeout of an RPC to one manager.
    pub fn extend_for(&self, id: RaftId, timeout: Duration) -> Duration {
        timeout + 2 * allowance(self.estimate(id))
    }

    /// Extends the timeout of an RPC to any manager. Opening a stream takes a second round trip.
    pub fn extend(&self, timeout: Duration) -> Duration {
        timeout + 2 * self.allowance()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<RaftId, (Instant, RoundTrips)>> {
        // A panic can at worst lose one sample.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
