//! Timeouts of a client connection.
//!
//! They are decided from periodic samples of its counters, so that a request does not have to set a timer.

use std::{mem, time::Duration};

/// A sample of a connection. Two equal samples mean that it made no progress between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// No request is in flight. The headers of one may be incomplete.
    Idle {
        /// The number of requests so far.
        requests: u64,
    },
    /// A request is in flight, and no response waits for the client.
    Busy,
    /// A response waits for the client to read, or to open its HTTP/2 window.
    Blocked {
        /// The number of successful writes so far.
        writes: u64,
    },
}

/// The time for which a connection may stay in a phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// Until the headers of its first request are complete.
    pub first_request: Duration,
    /// From the end of a response until the headers of the next request are complete.
    pub idle: Duration,
    /// Without a write while a response is blocked.
    pub stall: Duration,
}

impl Timeouts {
    /// Returns the time between samples, which is also how late a timeout may be noticed.
    pub fn period(&self) -> Duration {
        self.first_request.min(self.idle).min(self.stall) / 3
    }
}

/// The action for a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Keep serving it.
    Keep,
    /// Close it gracefully.
    Shutdown,
    /// Close its socket.
    Abort,
}

/// Tracks how long a connection has been in its phase.
#[derive(Debug)]
pub struct Watchdog {
    phase: Phase,
    since: Duration,
    is_shut_down: bool,
}

impl Watchdog {
    /// Starts watching a new connection. `now` is measured from any fixed instant.
    pub fn new(now: Duration) -> Self {
        Self { phase: Phase::Idle { requests: 0 }, since: now, is_shut_down: false }
    }

    /// Records a sample. An idle connection that outlives its shutdown is aborted at the next one.
    pub fn check(&mut self, phase: Phase, now: Duration, timeouts: &Timeouts) -> Verdict {
        if phase != self.phase {
            *self = Self { phase, since: now, is_shut_down: false };
        }
        let age = now.saturating_sub(self.since);
        match phase {
            Phase::Blocked { .. } if age >= timeouts.stall => Verdict::Abort,
            Phase::Idle { requests: 0 } if age >= timeouts.first_request => Verdict::Abort,
            Phase::Idle { requests: 1.. } if age >= timeouts.idle => {
                if mem::replace(&mut self.is_shut_down, true) { Verdict::Abort } else { Verdict::Shutdown }
            }
            _ => Verdict::Keep,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict::*, *};

    /// Returns the verdicts on samples that are a second apart.
    fn verdicts<const N: usize>(phases: [Phase; N]) -> [Verdict; N] {
        let second = Duration::from_secs(1);
        let timeouts = Timeouts { first_request: second * 2, idle: second * 2, stall: second };
        let (mut watchdog, mut now) = (Watchdog::new(Duration::ZERO), Duration::ZERO);
        phases.map(|phase| {
            now += second;
            watchdog.check(phase, now, &timeouts)
        })
    }

    #[test]
    fn a_connection_without_a_request_is_aborted() {
        assert_eq!(verdicts([Phase::Idle { requests: 0 }; 2]), [Keep, Abort]);
    }

    #[test]
    fn an_idle_connection_is_shut_down_and_then_aborted() {
        assert_eq!(verdicts([Phase::Idle { requests: 1 }; 4]), [Keep, Keep, Shutdown, Abort]);
    }

    #[test]
    fn requests_between_samples_and_slow_tasks_keep_a_connection() {
        assert_eq!(verdicts([1, 2, 3, 4].map(|requests| Phase::Idle { requests })), [Keep; 4]);
        assert_eq!(verdicts([Phase::Busy; 4]), [Keep; 4]);
    }

    #[test]
    fn a_slow_reader_is_aborted_only_when_it_stops() {
        assert_eq!(verdicts([1, 2, 3, 3].map(|writes| Phase::Blocked { writes })), [Keep, Keep, Keep, Abort]);
    }
}
