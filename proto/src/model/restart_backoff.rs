//! The backoff of a service's restarts. Managers apply it, and so does a node that cannot reach them.

use super::service::{RESTART_DELAY_MAX, RestartPolicy};
use std::time::Duration;

/// A run of this length resets the backoff, unless the policy's window is longer.
pub const STABLE_RUN: Duration = Duration::from_secs(10);

/// The base of the backoff if the policy's delay is shorter, so that a task that cannot start does not saturate its node.
pub const DELAY_MIN: Duration = Duration::from_millis(100);

/// Returns the delay after a run of length `ran`, and the new number of consecutive failures. `streak` is the previous one.
///
/// Under the default delay, a task that ran and then crashed for the first time restarts at once.
pub fn next(policy: &RestartPolicy, streak: u32, has_failed: bool, ran: Duration) -> (Duration, u32) {
    let streak = if has_failed && ran < policy.window.max(STABLE_RUN) { streak } else { 0 };
    let is_immediate =
        has_failed && streak == 0 && !ran.is_zero() && policy.delay == RestartPolicy::default().delay;
    let delay = if is_immediate { Duration::ZERO } else { delay_after(policy.delay, streak) };
    (delay, streak.saturating_add(has_failed.into()))
}

/// Returns `delay`, doubled for each earlier consecutive failure, up to [`RESTART_DELAY_MAX`] unless it is longer already.
pub fn delay_after(delay: Duration, failures: u32) -> Duration {
    let base = if failures == 0 { delay } else { delay.max(DELAY_MIN) };
    crate::backoff::delay(base, delay.max(RESTART_DELAY_MAX), failures)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_with_each_failure_in_a_row_up_to_a_bound() {
        let seconds = |failures| delay_after(Duration::from_secs(5), failures).as_secs();
        assert_eq!([0, 1, 2, 3, 6, 7, 100].map(seconds), [5, 10, 20, 40, 300, 300, 300]);
    }

    #[test]
    fn a_delay_beyond_the_bound_is_kept() {
        assert_eq!(delay_after(Duration::from_secs(3600), 4), Duration::from_secs(3600));
    }

    #[test]
    fn without_a_delay_only_the_first_restart_is_immediate() {
        let millis = |failures| delay_after(Duration::ZERO, failures).as_millis();
        assert_eq!([0, 1, 2].map(millis), [0, 200, 400]);
    }

    #[test]
    fn only_a_success_or_a_run_that_outlasts_the_window_resets_the_backoff() {
        let seconds = Duration::from_secs;
        let policy = RestartPolicy { window: seconds(60), ..RestartPolicy::default() };
        assert_eq!(next(&policy, 2, true, seconds(59)), (seconds(20), 3));
        assert_eq!(next(&policy, 2, true, seconds(60)), (seconds(0), 1));
        assert_eq!(next(&policy, 2, false, seconds(1)), (seconds(5), 0));
    }

    #[test]
    fn the_first_restart_after_a_crash_is_immediate_unless_a_delay_is_set() {
        let (seconds, default) = (Duration::from_secs, RestartPolicy::default());
        assert_eq!(
            [0, 1].map(|streak| next(&default, streak, true, seconds(1)).0),
            [seconds(0), seconds(10)]
        );
        assert_eq!(next(&default, 0, true, seconds(0)).0, seconds(5), "it never ran");
        assert_eq!(next(&RestartPolicy { delay: seconds(3), ..default }, 0, true, seconds(1)).0, seconds(3));
    }
}
