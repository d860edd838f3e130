//! The rate limit of a route: a generic cell rate algorithm for each client.

use super::forwarded::client_key;
use std::{collections::BTreeMap, net::IpAddr, num::NonZeroU32, time::Duration};

/// The number of clients that are tracked at once. Further ones are served, so that many addresses cannot lock out everyone else.
const CLIENTS_MAX: usize = 65_536;

const SECOND: Duration = Duration::from_secs(1);

/// Allows each client a number of requests per second, and a burst of as many.
#[derive(Debug)]
pub struct RateLimit {
    interval: Duration,
    /// The time at which each client's whole burst is available again; at most a second after its last request.
    refilled_at: BTreeMap<IpAddr, Duration>,
    swept_at: Duration,
}

impl RateLimit {
    /// Returns a limit without clients.
    pub fn new(per_second: NonZeroU32) -> Self {
        Self { interval: SECOND / per_second.get(), refilled_at: BTreeMap::new(), swept_at: Duration::ZERO }
    }

    /// Counts a request unless it exceeds the limit. `now` is measured from any fixed instant.
    pub fn admit(&mut self, client: IpAddr, now: Duration) -> bool {
        if now >= self.swept_at + SECOND {
            self.refilled_at.retain(|_, refilled_at| *refilled_at > now);
            self.swept_at = now;
        }
        let key = client_key(client);
        if self.refilled_at.len() >= CLIENTS_MAX && !self.refilled_at.contains_key(&key) {
            return true;
        }
        let refilled_at = self.refilled_at.entry(key).or_insert(now);
        let next = (*refilled_at).max(now) + self.interval;
        let is_admitted = next <= now + SECOND;
        if is_admitted {
            *refilled_at = next;
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    fn admitted(limit: &mut RateLimit, client: &str, millis: u64) -> usize {
        (0..100).filter(|_| limit.admit(client.parse().unwrap(), Duration::from_millis(millis))).count()
    }

    #[test]
    fn a_client_gets_a_burst_and_then_the_rate() {
        let mut limit = RateLimit::new(10.try_into().unwrap());
        assert_eq!(
            [0, 50, 300, 60_000].map(|millis| admitted(&mut limit, "192.0.2.1", millis)),
            [10, 0, 3, 10]
        );
    }

    #[test]
    fn clients_are_limited_separately_and_ipv6_by_subnet() {
        let mut limit = RateLimit::new(3.try_into().unwrap());
        let clients = ["192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"];
        assert_eq!(clients.map(|client| admitted(&mut limit, client, 0)), [3, 3, 3, 0]);
    }

    #[test]
    fn memory_is_bounded_and_quiet_clients_are_forgotten() {
        let mut limit = RateLimit::new(1.try_into().unwrap());
        assert!((0..70_000).all(|bits| limit.admit(Ipv4Addr::from_bits(bits).into(), Duration::ZERO)));
        assert_eq!(limit.refilled_at.len(), CLIENTS_MAX);
        admitted(&mut limit, "192.0.2.1", 2000);
        assert_eq!(limit.refilled_at.len(), 1);
    }
}
