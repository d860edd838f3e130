//! How long to wait before trying a manager again.

use std::time::Duration;

/// The first wait.
pub const FIRST: Duration = Duration::from_millis(100);

/// The longest wait. A new leader waits ten seconds for its nodes, of which some try a manager first that is gone. With a
/// thousand nodes trying, a manager that comes back sees some hundred calls a second.
pub const LONGEST: Duration = Duration::from_secs(2);

/// Counts failures in a row and doubles the wait with each.
#[derive(Debug, Clone, Default)]
pub struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Records a failure and returns the delay: between half of the step and all of it, so that nodes that lost the same
    /// manager do not reconnect together.
    ///
    /// `jitter` is a random number.
    pub fn after_failure(&mut self, jitter: u32) -> Duration {
        let step = proto::backoff::delay(FIRST, LONGEST, self.failures);
        self.failures = self.failures.saturating_add(1);
        let half = step / 2;
        half + half.mul_f64(f64::from(jitter) / f64::from(u32::MAX))
    }

    /// Forgets the failures, because a try succeeded.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_wait_doubles_up_to_the_longest_and_begins_anew_after_success() {
        let mut backoff = Backoff::default();
        let waits: Vec<_> = (0..9).map(|_| backoff.after_failure(u32::MAX).as_millis()).collect();
        assert_eq!(waits, [100, 200, 400, 800, 1600, 2000, 2000, 2000, 2000]);
        backoff.reset();
        assert_eq!(backoff.after_failure(0), FIRST / 2);
    }

    proptest! {
        #[test]
        fn every_wait_is_within_its_bounds(jitters in prop::collection::vec(any::<u32>(), 1..40)) {
            let mut backoff = Backoff::default();
            for jitter in jitters {
                let wait = backoff.after_failure(jitter);
                prop_assert!(wait >= FIRST / 2 && wait <= LONGEST, "{wait:?}");
            }
        }
    }
}
