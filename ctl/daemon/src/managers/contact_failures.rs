//! Tracks how long and how often a node has failed to reach the managers, to judge whether they are gone for
//! good.

use std::time::{Duration, Instant};

/// How long managers may be gone that have taken this node in since it started. They would have told it who takes their place, so most
/// likely they start again. Meanwhile a copy of one of them, as of a virtual machine, must not get their nodes.
const GONE_MAX: Duration = Duration::from_secs(600);
/// The same if none has: they may have been replaced while the node was off, or start at the same moment as it.
const STARTING_MAX: Duration = Duration::from_secs(30);

/// Calls to managers since one last took this node in.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ContactFailures {
    calls: usize,
    /// When the first of them was made.
    since: Option<Instant>,
    /// Whether any manager has taken the node in since it started.
    was_heard: bool,
}

impl ContactFailures {
    /// Notes that a manager is called.
    pub fn call(&mut self, now: Instant) {
        self.calls += 1;
        self.since.get_or_insert(now);
    }

    /// Notes that one has taken the node in.
    pub fn end(&mut self) {
        *self = Self { was_heard: true, ..Self::default() };
    }

    /// Notes that there is another one to be called.
    pub fn begin_anew(&mut self) {
        *self = Self { was_heard: self.was_heard, ..Self::default() };
    }

    /// How many calls there were; the last may still be under way.
    pub fn calls(&self) -> usize {
        self.calls
    }

    /// Whether so many managers were all called in vain.
    pub fn is_from_all(&self, managers: usize) -> bool {
        self.calls > managers
    }

    /// Whether others may have taken the place of so many managers, as these have been silent for so long.
    pub fn is_for_good(&self, managers: usize, now: Instant) -> bool {
        let longest = if self.was_heard { GONE_MAX } else { STARTING_MAX };
        self.is_from_all(managers) && self.since.is_some_and(|since| now.duration_since(since) >= longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn managers_that_start_again_keep_their_nodes_and_those_of_another_time_do_not() {
        let start = Instant::now();
        let mut silence = ContactFailures::default();
        let called = |silence: &mut ContactFailures, after: Duration| {
            silence.call(start + after);
            silence.is_for_good(2, start + after)
        };
        assert!(!called(&mut silence, Duration::ZERO));
        assert!(!called(&mut silence, STARTING_MAX), "one was not called yet");
        assert!(called(&mut silence, STARTING_MAX));

        silence.end();
        let lost = 2 * STARTING_MAX;
        for after in [Duration::ZERO, STARTING_MAX, GONE_MAX / 2] {
            assert!(!called(&mut silence, lost + after), "{after:?}");
        }
        assert!(silence.is_from_all(2));
        assert!(called(&mut silence, lost + GONE_MAX));
        silence.begin_anew();
        assert!(!called(&mut silence, lost + GONE_MAX) && !silence.is_from_all(2));
    }
}
