//! The clock that the agent's rules are given.

use proto::model::Timestamp;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;
use worker_core::agent::Now;

/// Wall-clock time, and monotonic time since the clock was started.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock(Instant);

impl Clock {
    /// Starts counting monotonic time.
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn now(self) -> Now {
        // A clock before 1970 is wrong anyway.
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let millis = i64::try_from(wall.as_millis()).unwrap_or(i64::MAX);
        Now { wall: Timestamp(millis), elapsed: self.0.elapsed() }
    }

    /// The instant at which `elapsed` has passed since the start.
    pub(crate) fn at(self, elapsed: Duration) -> Instant {
        // An overflow means "no deadline", for which an hour is far enough.
        self.0.checked_add(elapsed).unwrap_or_else(|| Instant::now() + Duration::from_secs(3600))
    }
}
