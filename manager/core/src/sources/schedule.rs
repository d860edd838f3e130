//! When the leader next fetches a followed repository.

use proto::backoff;
use std::{ops::Add, time::Duration};

/// The interval between polls.
pub const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The shortest interval between polls that webhooks request, and the first delay after a failure.
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(5);

/// The polls of one stack. `T` is an instant of a monotonic clock.
#[derive(Debug)]
pub struct Schedule<T> {
    /// The start of the last fetch.
    fetched_at: T,
    next_poll: T,
    /// The end of the delay after a failed checkout, which webhooks do not shorten.
    not_before: T,
    failures: u32,
}

/// The next poll.
#[derive(Debug)]
pub struct Due<T> {
    /// When it is due.
    pub at: T,
    /// Another stack's poll can replace it, if that one started at this time or later.
    pub since: T,
}

impl<T: Copy + Ord + Add<Duration, Output = T>> Schedule<T> {
    /// Returns a schedule without failures, whose first poll is due now.
    pub fn new(now: T) -> Self {
        Self { fetched_at: now, next_poll: now, not_before: now, failures: 0 }
    }

    /// Returns the next poll, given the time of the repository's last webhook.
    pub fn due(&self, pushed_at: Option<T>) -> Due<T> {
        match pushed_at.filter(|at| *at > self.fetched_at) {
            Some(since) => {
                let earliest = self.not_before.max(self.fetched_at + POLL_INTERVAL_MIN);
                Due { at: self.next_poll.min(earliest), since }
            }
            // Any later poll serves, which aligns the stacks that share one.
            None => Due { at: self.next_poll, since: self.fetched_at + Duration::from_nanos(1) },
        }
    }

    /// Records the start of a fetch.
    pub fn started(&mut self, at: T) {
        (self.fetched_at, self.next_poll) = (at, at + POLL_INTERVAL);
    }

    /// Ends the backoff.
    pub fn succeeded(&mut self) {
        (self.failures, self.not_before) = (0, self.fetched_at);
    }

    /// Records a failure, and returns whether it is the first in a row.
    ///
    /// A checkout that fails late, as at the size limit, must not occupy the leader: the delay is at least ten times its duration.
    pub fn failed(&mut self, now: T, checkout_time: Duration) -> bool {
        self.not_before = now + POLL_INTERVAL_MIN.max(checkout_time * 10);
        let backoff = backoff::delay(POLL_INTERVAL_MIN, POLL_INTERVAL, self.failures);
        self.next_poll = self.not_before.max(now + backoff);
        self.failures += 1;
        self.failures == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn fetched_at_100() -> Schedule<Duration> {
        let mut schedule = Schedule::new(secs(0));
        schedule.started(secs(100));
        schedule
    }

    #[test]
    fn a_webhook_after_the_last_fetch_advances_the_poll() {
        let schedule = fetched_at_100();
        let due = [None, Some(99), Some(101), Some(130)].map(|at| schedule.due(at.map(secs)));
        assert_eq!(due.each_ref().map(|due| due.at.as_secs()), [160, 160, 105, 105]);
        assert!(due[0].since > secs(100) && due[3].since == secs(130));
    }

    #[test]
    fn failures_back_off_until_a_success() {
        let mut schedule = fetched_at_100();
        let fail = |schedule: &mut Schedule<_>| {
            (schedule.failed(secs(100), Duration::ZERO), schedule.due(None).at.as_secs() - 100)
        };
        let delays = [(); 6].map(|()| fail(&mut schedule));
        assert_eq!(delays, [(true, 5), (false, 10), (false, 20), (false, 40), (false, 60), (false, 60)]);
        assert_eq!(schedule.due(Some(secs(101))).at, secs(105));
        schedule.succeeded();
        assert_eq!(fail(&mut schedule), (true, 5));
    }

    #[test]
    fn a_webhook_does_not_shorten_the_delay_after_a_slow_failed_checkout() {
        let mut schedule = fetched_at_100();
        schedule.failed(secs(130), secs(30));
        assert_eq!([None, Some(secs(131))].map(|at| schedule.due(at).at), [secs(430); 2]);

        schedule.started(secs(140));
        schedule.succeeded();
        assert_eq!(schedule.due(Some(secs(141))).at, secs(145));
    }
}
