//! How often a receiver that takes nothing, or a disk that gives nothing, is tried again, and when that is worth a word.

use std::time::Duration;

/// The first delay before a retry. It doubles up to [`RETRY_DELAY_MAX`].
const RETRY_DELAY_MIN: Duration = Duration::from_millis(100);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);

/// What is known of something that fails for some time.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Outage {
    failures: u32,
}

impl Outage {
    /// Records a failure and returns the delay before the retry.
    pub fn failed(&mut self) -> Duration {
        let delay = proto::backoff::delay(RETRY_DELAY_MIN, RETRY_DELAY_MAX, self.failures);
        self.failures = self.failures.saturating_add(1);
        delay
    }

    /// Whether there was one failure so far.
    pub fn is_new(&self) -> bool {
        self.failures == 1
    }

    /// Notes that it works, and says whether that is news.
    pub fn is_over(&mut self) -> bool {
        std::mem::take(&mut self.failures) > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_bound_until_something_is_taken() {
        let mut outage = Outage::default();
        assert!(!outage.is_over());
        let pauses: Vec<u128> = (0..40).map(|_| outage.failed().as_millis()).collect();
        assert_eq!((&pauses[..7], pauses[39]), (&[100, 200, 400, 800, 1600, 3200, 5000][..], 5000));
        assert!(outage.is_over());
        assert_eq!((outage.failed().as_millis(), outage.is_new()), (100, true));
    }
}
