//! Per-caller rate limiting.

use std::{collections::BTreeMap, time::Duration};

/// Callers that are remembered at once. One who has been quiet for a moment is forgotten.
const CALLERS_MAX: usize = 10_000;

/// How often something may happen.
#[derive(Debug, Clone, Copy)]
pub struct Rate {
    /// In the long run.
    pub per_second: u32,
    /// At once, after a rest.
    pub at_once: u32,
}

/// Says that it was too often.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("too many requests: the rate limit is {per_second} per second; retry in {} ms", wait.as_millis().max(1))]
pub struct TooOften {
    /// How often it may be.
    pub per_second: u32,
    /// When it may be again.
    pub wait: Duration,
}

/// What callers have used of their rate.
#[derive(Debug)]
pub struct Rates<K> {
    rate: Rate,
    /// When each one will have rested, if it does nothing more.
    rested_at: BTreeMap<K, Duration>,
}

impl<K: Ord> Rates<K> {
    /// Nobody has called yet.
    pub fn new(rate: Rate) -> Self {
        Self { rate, rested_at: BTreeMap::new() }
    }

    /// Counts a call at a time, which is that since any moment before the first one.
    pub fn count(&mut self, caller: K, now: Duration) -> Result<(), TooOften> {
        let each = Duration::from_secs(1) / self.rate.per_second.max(1);
        let ahead_max = each * self.rate.at_once.max(1);
        if self.rested_at.len() >= CALLERS_MAX && !self.rested_at.contains_key(&caller) {
            self.rested_at.retain(|_, rested_at| *rested_at > now);
            if self.rested_at.len() >= CALLERS_MAX {
                return Err(TooOften { per_second: self.rate.per_second, wait: ahead_max });
            }
        }
        let rested_at = self.rested_at.entry(caller).or_insert(now);
        let then = (*rested_at).max(now) + each;
        match then.checked_sub(now + ahead_max) {
            Some(wait) if !wait.is_zero() => Err(TooOften { per_second: self.rate.per_second, wait }),
            _ => {
                *rested_at = then;
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const RATE: Rate = Rate { per_second: 10, at_once: 5 };

    #[test]
    fn a_caller_has_a_few_calls_at_once_and_then_its_rate_and_others_have_theirs() {
        let mut rates = Rates::new(RATE);
        let allowed = |rates: &mut Rates<u8>, caller, millis| {
            (0..100).take_while(|_| rates.count(caller, Duration::from_millis(millis)).is_ok()).count()
        };
        assert_eq!(allowed(&mut rates, 1, 0), 5);
        assert_eq!(allowed(&mut rates, 2, 0), 5);
        assert_eq!(allowed(&mut rates, 1, 100), 1);
        assert_eq!(allowed(&mut rates, 1, 10_000), 5);
        let refused = rates.count(1, Duration::from_millis(10_040)).unwrap_err();
        assert_eq!(refused.wait, Duration::from_millis(60));
    }

    #[test]
    fn no_more_callers_are_remembered_than_there_is_room_for() {
        let mut rates = Rates::new(RATE);
        for caller in 0..2 * CALLERS_MAX {
            assert_eq!(rates.count(caller, Duration::ZERO).is_ok(), caller < CALLERS_MAX);
        }
        assert!(rates.count(CALLERS_MAX, Duration::from_secs(1)).is_ok());
        assert_eq!(rates.rested_at.len(), 1);
    }

    proptest! {
        #[test]
        fn whatever_a_caller_does_it_gets_no_more_than_its_rate(pauses in proptest::collection::vec(0u64..200, 1..200)) {
            let (mut rates, mut now, mut count) = (Rates::new(RATE), Duration::ZERO, 0u128);
            for pause in pauses {
                now += Duration::from_millis(pause);
                count += u128::from(rates.count((), now).is_ok());
            }
            prop_assert!(count <= 5 + now.as_millis() / 100);
        }
    }
}
