//! When something is decided, and how long is waited from times that the state holds.
//!
//! The leader writes times by its own clock. If that was ahead, and was set right or another manager leads now, they lie in the
//! future, and whatever counts from them would take as much longer.

use crate::queries::contacts::Liveness;
use proto::model::Timestamp;
use std::time::Duration;

/// The time at which a leader decides.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    /// The time now.
    pub now: Timestamp,
    /// Since when the one who decides is the leader.
    pub leader_since: Timestamp,
}

impl Moment {
    /// The time at which the leader decides who knows this much.
    pub fn new(now: Timestamp, liveness: &Liveness) -> Self {
        Self { now, leader_since: liveness.leader_since }
    }

    /// When a wait of this length is over that is to end `at`.
    ///
    /// One that has not begun yet was written by a leader with another clock, and so before the present one led: at the latest
    /// it began with that one. What is shorter than the clocks are apart lasts no longer than it should so, and anything else
    /// less than twice as long.
    pub fn due(&self, at: Timestamp, length: Duration) -> Timestamp {
        if at > self.now + length { self.leader_since + length } else { at }
    }
}

#[cfg(test)]
#[path = "moment_tests.rs"]
mod tests;
