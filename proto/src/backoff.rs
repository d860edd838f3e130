//! Exponential backoff.

use std::time::Duration;

/// Returns the delay that follows `retries` earlier retries: `first`, doubled for each of them, and at most `max`.
pub fn delay(first: Duration, max: Duration, retries: u32) -> Duration {
    first.saturating_mul(2u32.saturating_pow(retries)).min(max)
}

/// The successive values of [`delay`], for a retry or polling loop.
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    retries: u32,
}

impl Backoff {
    /// Creates a backoff whose delay starts at `first` and doubles up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, retries: 0 }
    }

    /// Returns the next delay without advancing.
    pub fn peek(&self) -> Duration {
        delay(self.first, self.max, self.retries)
    }

    /// Returns the next delay and advances.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.peek();
        self.retries = self.retries.saturating_add(1);
        delay
    }

    /// Restarts from the first delay.
    pub fn reset(&mut self) {
        self.retries = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_the_maximum_and_never_overflows() {
        let seconds = |retries| delay(Duration::from_secs(2), Duration::from_secs(30), retries).as_secs();
        assert_eq!([0, 1, 2, 3, 4, 32, u32::MAX].map(seconds), [2, 4, 8, 16, 30, 30, 30]);
    }

    #[test]
    fn a_backoff_doubles_up_to_the_maximum_until_it_is_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(10));
        assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [2, 4, 8, 10, 10]);
        backoff.reset();
        assert_eq!([(); 2].map(|()| backoff.next_delay().as_secs()), [2, 4]);
    }

    #[test]
    fn peeking_does_not_advance_a_backoff() {
        let mut backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(10));
        let delays = [backoff.peek(), backoff.next_delay(), backoff.peek(), backoff.peek()];
        assert_eq!(delays.map(|delay| delay.as_secs()), [2, 2, 4, 4]);
    }
}
