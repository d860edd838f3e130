//! Retry timing for registry requests: exponential backoff within a time budget, and `Retry-After`.

use std::time::{Duration, SystemTime};

/// The longest backoff between two attempts. `Retry-After` can ask for more.
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// The budget of a lookup, whose callers have deadlines of a few seconds and should get the cause, not a timeout.
const LOOKUP_BUDGET: Duration = Duration::from_secs(2);

/// Limits the retries of a request that fails with a transient error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RetryPolicy {
    /// Time after the first failure within which retries start.
    pub budget: Duration,
    /// Delay before the first retry. It doubles with each further one, up to 10 s.
    pub first_delay: Duration,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self { budget: Duration::from_secs(60), first_delay: Duration::from_millis(250) }
    }
}

impl RetryPolicy {
    /// Never retries.
    pub const NONE: Self = Self { budget: Duration::ZERO, first_delay: Duration::ZERO };

    /// Shortens the budget for a request that transfers no image.
    pub(crate) fn for_lookup(self) -> Self {
        Self { budget: self.budget.min(LOOKUP_BUDGET), ..self }
    }

    /// Returns the delay before the next attempt, or `None` to give up. `elapsed` counts from the first failure.
    pub(crate) fn delay(
        self,
        retries: u32,
        elapsed: Duration,
        retry_after: Option<Duration>,
    ) -> Option<Duration> {
        let left = self.budget.checked_sub(elapsed).filter(|left| !left.is_zero())?;
        let backoff = proto::backoff::delay(self.first_delay, MAX_BACKOFF, retries);
        let delay = backoff.min(left).max(retry_after.unwrap_or_default());
        (delay <= left).then_some(delay)
    }
}

/// Reports whether a later attempt may get another HTTP status.
pub(crate) fn is_transient_status(status: u16) -> bool {
    matches!(status, 408 | 429 | 500 | 502..=504 | 520..=599)
}

/// Parses `Retry-After`, in seconds or as a date (RFC 9110, section 10.2.3). A date is compared with the response's `Date`
/// header if there is one, because this node's clock can differ from the server's.
pub(crate) fn retry_after(value: &str, date: Option<&str>, now: SystemTime) -> Option<Duration> {
    let value = value.trim();
    if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Duration::from_secs(value.parse().unwrap_or(u64::MAX)));
    }
    let now = date.and_then(|date| httpdate::parse_http_date(date).ok()).unwrap_or(now);
    Some(httpdate::parse_http_date(value).ok()?.duration_since(now).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn schedule(policy: RetryPolicy) -> Vec<u128> {
        let (mut elapsed, mut delays) = (Duration::ZERO, Vec::new());
        while let Some(delay) = policy.delay(delays.len() as u32, elapsed, None) {
            elapsed += delay;
            delays.push(delay.as_millis());
        }
        delays
    }

    #[test]
    fn transfers_retry_for_a_minute_and_lookups_for_two_seconds() {
        let policy = RetryPolicy::default();
        assert_eq!(
            schedule(policy),
            [250, 500, 1000, 2000, 4000, 8000, 10_000, 10_000, 10_000, 10_000, 4250]
        );
        assert_eq!(schedule(policy.for_lookup()), [250, 500, 1000, 250]);
        assert!(schedule(RetryPolicy::NONE).is_empty());
    }

    #[test]
    fn retry_after_is_honored_or_ends_the_retries() {
        let delay =
            |seconds| RetryPolicy::default().delay(0, Duration::ZERO, Some(Duration::from_secs(seconds)));
        assert_eq!(delay(0), Some(Duration::from_millis(250)));
        assert_eq!(delay(60), Some(Duration::from_secs(60)));
        assert_eq!(delay(61), None);
    }

    #[test]
    fn retry_after_is_in_seconds_or_a_date() {
        // 1994-11-06 08:49:37 UTC.
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777);
        let seconds = |value, date| retry_after(value, date, now).map(|delay| delay.as_secs());
        assert_eq!(seconds(" 7", None), Some(7));
        assert_eq!(seconds("Sun, 06 Nov 1994 08:49:47 GMT", None), Some(10));
        assert_eq!(seconds("Sunday, 06-Nov-94 08:49:47 GMT", None), Some(10));
        assert_eq!(seconds("Sun, 06 Nov 1994 08:49:47 GMT", Some("Sun, 06 Nov 1994 08:49:44 GMT")), Some(3));
        assert_eq!(seconds("Sun, 06 Nov 1994 08:00:00 GMT", None), Some(0));
        assert_eq!([seconds("", None), seconds("-1", None), seconds("soon", None)], [None; 3]);
    }

    proptest! {
        #[test]
        fn no_header_extends_the_budget(value in "[0-9]{0,25}|\\PC{0,30}", retries: u32, elapsed_ms in 0..70_000u64) {
            let (policy, elapsed) = (RetryPolicy::default(), Duration::from_millis(elapsed_ms));
            let delay = policy.delay(retries, elapsed, retry_after(&value, None, SystemTime::UNIX_EPOCH));
            prop_assert!(delay.is_none_or(|delay| elapsed + delay <= policy.budget));
        }
    }
}
