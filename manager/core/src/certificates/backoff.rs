//! The delay after a failed attempt. It is replicated, so a change of leader does not reset it.

use crate::state::records::certificates::Failure;
use proto::model::Timestamp;
use std::time::Duration;

/// The delays after consecutive rejections, in seconds; the last one repeats. The first is short because the other challenge type
/// is tried next. No hour has more than five attempts, which is Let's Encrypt's limit of failed validations for a name.
const REJECTION_DELAYS: [u64; 8] = [1, 60, 300, 900, 2400, 4800, 9600, 21_600];
/// The time in which Let's Encrypt allows one more failed validation of a name.
const VALIDATION_REFILL: Duration = Duration::from_secs(720);
/// The rejections that it allows at once.
const VALIDATION_BURST: u32 = 5;
/// The longest delay after transient failures, which starts at one second and doubles.
const TRANSIENT_DELAY_MAX: Duration = Duration::from_secs(600);
/// The delay after a rate limit without `Retry-After`.
const RATE_LIMIT_DELAY: Duration = Duration::from_secs(3600);
/// The longest `Retry-After` that is honored: the window of Let's Encrypt's weekly limits.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// A failure that is further in the future was recorded by a leader with a wrong clock.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);
/// The longest stored error, in characters.
const ERROR_CHARS_MAX: usize = 800;

/// The class of a failure, which selects the delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// The CA is unreachable or slow, or the proxies are not ready. No rate limit counts it.
    Transient,
    /// The CA has rate-limited the request.
    RateLimited,
    /// The CA cannot validate the challenge.
    Validation,
    /// The CA has rejected the request, and will probably do so again.
    Rejected,
}

/// The cause of one failed attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureCause {
    /// Its class.
    pub kind: FailureKind,
    /// The message for users.
    pub error: String,
    /// The delay that the CA asks for.
    pub retry_after: Option<Duration>,
    /// Whether the order can no longer yield a certificate. Otherwise the next attempt continues it.
    pub ends_order: bool,
}

impl FailureCause {
    /// Returns a cause without `Retry-After`. Only a failed validation ends the order.
    pub fn new(kind: FailureKind, error: impl Into<String>) -> Self {
        Self { kind, error: error.into(), retry_after: None, ends_order: kind == FailureKind::Validation }
    }
}

impl Failure {
    /// Returns the backoff after one more failure. Failures with other settings do not count.
    pub fn after(
        before: Option<&Failure>,
        cause: &FailureCause,
        settings: Option<u64>,
        now: Timestamp,
    ) -> Self {
        let before = before.filter(|before| before.settings == settings);
        let (count, rejections) = before.map_or((0, 0), |before| (before.count, before.rejections));
        let retries = count.saturating_sub(rejections);
        let transient = proto::backoff::delay(Duration::from_secs(1), TRANSIENT_DELAY_MAX, retries);
        let (delay, is_rejection) = match cause.kind {
            FailureKind::Transient => (transient, false),
            FailureKind::RateLimited if cause.retry_after.is_some() => (transient, false),
            FailureKind::RateLimited => (RATE_LIMIT_DELAY, false),
            FailureKind::Validation => (rejection_delay(rejections), true),
            FailureKind::Rejected => (rejection_delay(rejections.max(1)), true),
        };
        Self {
            count: count.saturating_add(1),
            rejections: rejections.saturating_add(u32::from(is_rejection)),
            error: printable(&cause.error, ERROR_CHARS_MAX),
            at: now,
            retry_at: now + delay.max(cause.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX)),
            settings,
        }
    }

    /// Returns the earliest retry that the CA's limits allow, for when the cause may be gone. `None` if that is no gain, or if the
    /// delay is not our own backoff after a rejection.
    pub fn early_retry(&self) -> Option<Timestamp> {
        let delay = rejection_delay(self.rejections.checked_sub(1)?);
        let earliest = if self.rejections < VALIDATION_BURST { self.at } else { self.at + VALIDATION_REFILL };
        (delay > VALIDATION_REFILL && self.retry_at == self.at + delay).then_some(earliest)
    }

    /// Returns the time of the next attempt by this leader's clock.
    pub(super) fn due(&self, now: Timestamp) -> Timestamp {
        if self.at > now + CLOCK_SKEW_MAX { now } else { self.retry_at }
    }
}

fn rejection_delay(earlier: u32) -> Duration {
    Duration::from_secs(REJECTION_DELAYS[(earlier as usize).min(REJECTION_DELAYS.len() - 1)])
}

/// Returns a string from a server or a certificate as one line without control characters, of at most `chars_max` characters.
pub fn printable(text: &str, chars_max: usize) -> String {
    text.chars().map(|char| if char.is_control() { ' ' } else { char }).take(chars_max).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Returns the failures of attempts that each start as soon as the backoff allows.
    fn failures(causes: impl IntoIterator<Item = FailureCause>) -> Vec<Failure> {
        let mut all: Vec<Failure> = Vec::new();
        for cause in causes {
            let now = all.last().map_or(Timestamp(0), |last| last.retry_at);
            all.push(Failure::after(all.last(), &cause, Some(1), now));
        }
        all
    }

    fn delays(cause: FailureCause, count: usize) -> Vec<u64> {
        failures(vec![cause; count]).iter().map(|it| it.retry_at.since(it.at).as_secs()).collect()
    }

    #[test]
    fn connection_errors_are_retried_quickly_at_first() {
        let cause = FailureCause::new(FailureKind::Transient, "connection refused");
        assert_eq!(delays(cause.clone(), 12), [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 600, 600]);
        assert_eq!(delays(cause, 100).last(), Some(&600));
    }

    #[test]
    fn only_a_failed_validation_is_retried_at_once() {
        assert_eq!(delays(FailureCause::new(FailureKind::Validation, ""), 3), [1, 60, 300]);
        assert_eq!(delays(FailureCause::new(FailureKind::Rejected, ""), 3), [60, 60, 300]);
    }

    #[test]
    fn a_long_backoff_can_be_cut_to_the_refill_of_the_cas_limit() {
        let mut causes = vec![FailureCause::new(FailureKind::Validation, ""); 6];
        causes.push(FailureCause::new(FailureKind::RateLimited, ""));
        let early =
            failures(causes).into_iter().map(|it| it.early_retry().map(|at| at.since(it.at).as_secs()));
        assert_eq!(Vec::from_iter(early), [None, None, None, Some(0), Some(720), Some(720), None]);
    }

    #[test]
    fn retry_after_is_honored_for_up_to_a_week() {
        let limited = |seconds: Option<u64>| {
            let retry_after = seconds.map(Duration::from_secs);
            delays(FailureCause { retry_after, ..FailureCause::new(FailureKind::RateLimited, "") }, 1)[0]
        };
        assert_eq!([None, Some(0), Some(90), Some(u64::MAX)].map(limited), [3600, 1, 90, 604_800]);
    }

    #[test]
    fn a_failure_from_a_clock_that_was_far_ahead_delays_nothing() {
        let cause = FailureCause::new(FailureKind::Transient, "");
        let failure = Failure::after(None, &cause, None, Timestamp(1_000_000));
        assert_eq!(failure.due(Timestamp(999_000)), Timestamp(1_001_000));
        assert_eq!(failure.due(Timestamp(5)), Timestamp(5));
    }

    #[test]
    fn an_error_is_stored_as_one_bounded_line() {
        let cause = FailureCause::new(FailureKind::Rejected, format!("a\n\u{1b}[2J{}", "é".repeat(5000)));
        let error = Failure::after(None, &cause, None, Timestamp(0)).error;
        assert!(error.starts_with("a  [2Jé") && error.chars().count() == ERROR_CHARS_MAX);
    }

    proptest! {
        #[test]
        fn no_hour_has_more_than_five_failed_validations(kinds in prop::collection::vec(0..6_usize, 0..60)) {
            let others = [FailureKind::Transient, FailureKind::RateLimited, FailureKind::Rejected];
            let kinds: Vec<_> = kinds.iter().map(|&it| others.get(it).copied().unwrap_or(FailureKind::Validation)).collect();
            let all = failures(kinds.iter().map(|&kind| FailureCause::new(kind, "")));
            let validations = all.iter().zip(&kinds).filter(|(_, kind)| **kind == FailureKind::Validation);
            let times: Vec<Timestamp> = validations.map(|(failure, _)| failure.at).collect();
            for six in times.windows(6) {
                prop_assert!(six[5].since(six[0]) > Duration::from_secs(3600));
            }
        }
    }
}
