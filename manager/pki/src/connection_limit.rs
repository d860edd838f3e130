//! Connection limits for clients other than nodes, so that users and unauthenticated clients cannot exhaust a
//! manager's connections.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Connections from one site.
const FROM_ONE_MAX: usize = 64;
/// Connections from all of them together.
const ALL_MAX: usize = 4_096;

/// The site that an address counts for: whoever has one of IPv6 has all with the same first 64 bits.
pub fn site(addr: IpAddr) -> IpAddr {
    match addr {
        IpAddr::V6(addr) => match addr.to_ipv4_mapped() {
            Some(addr) => addr.into(),
            None => Ipv6Addr::from_bits(addr.to_bits() & !u128::from(u64::MAX)).into(),
        },
        IpAddr::V4(_) => addr,
    }
}

/// Counts the connections of one kind of callers. Clones share the count.
#[derive(Debug, Clone)]
pub struct ConnectionLimit {
    from_one_max: usize,
    counts: Arc<Mutex<HashMap<IpAddr, usize>>>,
}

/// One connection's place; free again when dropped.
#[derive(Debug)]
pub struct Permit {
    crowd: ConnectionLimit,
    site: IpAddr,
}

impl Default for ConnectionLimit {
    fn default() -> Self {
        Self::new(FROM_ONE_MAX)
    }
}

impl ConnectionLimit {
    /// Callers of whom one site may have so many connections.
    pub fn new(from_one_max: usize) -> Self {
        Self { from_one_max, counts: Arc::default() }
    }

    /// A place for a connection; `None` if its site has too many already, or all together have.
    pub fn enter(&self, addr: IpAddr) -> Option<Permit> {
        let site = site(addr);
        let mut counts = self.counts();
        if counts.get(&site).is_some_and(|count| *count >= self.from_one_max)
            || counts.values().sum::<usize>() >= ALL_MAX
        {
            return None;
        }
        *counts.entry(site).or_default() += 1;
        Some(Permit { crowd: self.clone(), site })
    }

    fn counts(&self) -> MutexGuard<'_, HashMap<IpAddr, usize>> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut counts = self.crowd.counts();
        if let Some(count) = counts.get_mut(&self.site) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.site);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_has_its_places_and_gives_them_back() {
        let crowd = ConnectionLimit::default();
        let addr = |text: &str| text.parse::<IpAddr>().unwrap();
        for (one, same, other) in
            [("10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2"), ("fd00::1", "fd00::2", "fd00:0:0:1::1")]
        {
            let mut seats: Vec<Permit> = (0..FROM_ONE_MAX).map(|_| crowd.enter(addr(one)).unwrap()).collect();
            assert!(crowd.enter(addr(same)).is_none());
            assert!(crowd.enter(addr(other)).is_some());
            seats.pop();
            assert!(crowd.enter(addr(same)).is_some());
        }
        assert!(crowd.counts().is_empty());
    }

    #[test]
    fn many_sites_together_have_no_more_than_there_is_room_for() {
        let crowd = ConnectionLimit::default();
        let from = |number: usize| IpAddr::from((number as u32).to_be_bytes());
        let seats: Vec<Permit> = (0..2 * ALL_MAX).map_while(|number| crowd.enter(from(number))).collect();
        assert_eq!(seats.len(), ALL_MAX);
    }
}
