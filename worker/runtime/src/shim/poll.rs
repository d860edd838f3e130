//! Polls for a condition that has no notification.

use proto::backoff::Backoff;
use std::{
    thread,
    time::{Duration, Instant},
};

/// The first delay between two polls. It doubles up to [`POLL_DELAY_MAX`].
const POLL_DELAY_MIN: Duration = Duration::from_millis(1);
const POLL_DELAY_MAX: Duration = Duration::from_millis(20);

/// Calls `check` until it returns a value or the deadline passes.
pub(super) fn until<T>(deadline: Instant, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    let mut backoff = Backoff::new(POLL_DELAY_MIN, POLL_DELAY_MAX);
    loop {
        let result = check();
        if result.is_some() || Instant::now() >= deadline {
            return result;
        }
        thread::sleep(backoff.next_delay());
    }
}
