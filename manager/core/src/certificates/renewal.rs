//! The renewal time of a certificate: within the CA's suggested window (RFC 9773), else at two thirds of its lifetime.

use super::source::hash;
use crate::state::records::certificates::{Issued, Issuer, Leaf};
use proto::model::{Content, Timestamp};
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
/// The bounds on the delay between two requests for renewal information (RFC 9773, 4.3.2).
const CHECK_DELAY_MIN: Duration = Duration::from_secs(60);
const CHECK_DELAY_MAX: Duration = Duration::from_secs(24 * 3600);
/// The least age at renewal, however short the lifetime is.
const AGE_MIN: Duration = Duration::from_secs(1);

/// The result of a request for renewal information.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenewalInfo {
    /// The CA suggests a window.
    Window {
        /// Its start.
        start: Timestamp,
        /// Its end.
        end: Timestamp,
        /// The delay until the next request.
        retry_after: Duration,
    },
    /// The CA offers no renewal information.
    Unsupported,
    /// The request failed. The renewal time stays.
    Unavailable,
}

impl Issued {
    /// Returns a certificate that was obtained now, to be renewed at two thirds of its lifetime.
    pub fn new(issuer: Issuer, chain_pem: &str, key_pem: Content, leaf: Leaf, now: Timestamp) -> Self {
        // CAs backdate certificates, which would put the renewal of a short-lived one in the past.
        let start = leaf.not_before.max(now);
        let renew_at = start + (leaf.not_after.since(start) * 2 / 3).max(AGE_MIN);
        let check_at = matches!(issuer, Issuer::Acme(_)).then_some(now);
        Self { issuer, chain_pem: chain_pem.into(), key_pem, leaf, at: now, renew_at, check_at }
    }

    /// Applies renewal information, and schedules the next request for it.
    pub fn apply_renewal_info(&mut self, info: RenewalInfo, now: Timestamp) {
        let delay = match info {
            RenewalInfo::Window { start, end, retry_after } if start < end => {
                self.renew_at = self.time_within(start, end);
                retry_after.clamp(CHECK_DELAY_MIN, CHECK_DELAY_MAX)
            }
            RenewalInfo::Window { .. } | RenewalInfo::Unavailable => HOUR,
            RenewalInfo::Unsupported => CHECK_DELAY_MAX,
        };
        self.check_at = Some(now + delay);
    }

    /// Picks a time in a window. The serial number is the source of randomness, so the same window gives the same time.
    fn time_within(&self, start: Timestamp, end: Timestamp) -> Timestamp {
        let length = u64::try_from(end.since(start).as_millis()).unwrap_or(u64::MAX);
        let picked = start + Duration::from_millis(hash(&self.leaf.serial) % length.max(1));
        // A window that is always in the past must not cause a loop of orders, nor one after the expiry an outage.
        let lifetime = self.leaf.not_after.since(self.at);
        let (earliest, latest) = ((lifetime / 10).clamp(AGE_MIN, HOUR), lifetime - lifetime / 10);
        picked.min(self.at + latest).max(self.at + earliest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificates::testing::{DAY, acme, issued, leaf};

    const NOW: Timestamp = Timestamp(1_000_000_000);

    fn renewal_within(serial: &str, start: Timestamp, end: Timestamp) -> Duration {
        let mut issued = issued(acme(), leaf(serial, NOW), NOW);
        issued.apply_renewal_info(RenewalInfo::Window { start, end, retry_after: HOUR }, NOW);
        issued.renew_at.since(NOW)
    }

    #[test]
    fn the_default_is_two_thirds_of_the_lifetime_also_for_a_backdated_one_of_seconds() {
        assert_eq!(issued(acme(), leaf("01", NOW), NOW).renew_at, NOW + DAY * 60);
        let short =
            Leaf { not_before: Timestamp(0), not_after: NOW + Duration::from_secs(9), ..leaf("01", NOW) };
        assert_eq!(issued(acme(), short, NOW).renew_at, NOW + Duration::from_secs(6));
    }

    #[test]
    fn renewals_are_spread_over_the_suggested_window() {
        let [first, second] =
            ["01", "02"].map(|serial| renewal_within(serial, NOW + DAY * 70, NOW + DAY * 72));
        assert!([first, second].iter().all(|time| (DAY * 70..DAY * 72).contains(time)));
        assert_ne!(first, second);
    }

    #[test]
    fn a_window_causes_neither_a_loop_of_orders_nor_an_expiry() {
        assert_eq!(renewal_within("01", Timestamp(0), Timestamp(1)), HOUR);
        assert_eq!(renewal_within("01", NOW + DAY * 100, Timestamp(i64::MAX)), DAY * 81);
        assert_eq!(renewal_within("01", NOW + DAY, NOW), DAY * 60);
    }

    #[test]
    fn the_next_request_for_renewal_information_is_within_a_minute_and_a_day() {
        let delay = |retry_after| {
            let mut issued = issued(acme(), leaf("01", NOW), NOW);
            issued.apply_renewal_info(RenewalInfo::Window { start: NOW, end: NOW + DAY, retry_after }, NOW);
            issued.check_at.unwrap().since(NOW)
        };
        assert_eq!([Duration::ZERO, HOUR, DAY * 9].map(delay), [CHECK_DELAY_MIN, HOUR, DAY]);
    }
}
