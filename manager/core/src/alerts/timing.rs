//! The intervals of alerting, which all follow from one setting.

use std::time::Duration;

/// The intervals of alerting.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// How long an incident must last before it fires.
    pub delay: Duration,
}

impl Timing {
    /// Returns the interval between evaluations of health.
    pub fn evaluation(self) -> Duration {
        (self.delay / 8).max(Duration::from_millis(500))
    }

    /// Returns the interval between heartbeats.
    pub fn heartbeat(self) -> Duration {
        self.delay / 2
    }

    /// Returns the pause after a failed delivery, given the number of failures before it.
    pub fn retry(self, retries: u32) -> Duration {
        proto::backoff::delay(self.evaluation(), self.recovery(), retries)
    }

    /// Returns how long a transition waits for others to share its message.
    pub(super) fn grouping(self) -> Duration {
        self.delay / 4
    }

    /// Returns how long a pending incident must be absent for its delay to restart.
    pub(super) fn gap(self) -> Duration {
        self.delay / 2
    }

    /// Returns how long a firing incident must be absent to resolve.
    pub(super) fn recovery(self) -> Duration {
        self.delay * 5 / 2
    }
}
