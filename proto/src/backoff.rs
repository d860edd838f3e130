//! Exponential backoff.

use std::time::Duration;

/// Returns the delay that follows `retries` earlier retries: `first`, doubled for each of them, and at most `max`.
pub fn delay(first: Duration, max: Duration, retries: u32) -> Duration {
    first.saturating_mul(2u32.saturating_pow(retries)).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_the_maximum_and_never_overflows() {
        let seconds = |retries| delay(Duration::from_secs(2), Duration::from_secs(30), retries).as_secs();
        assert_eq!([0, 1, 2, 3, 4, 32, u32::MAX].map(seconds), [2, 4, 8, 16, 30, 30, 30]);
    }
}
