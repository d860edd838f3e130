//! Round-robin order in which manager addresses are dialled.

/// Why a manager is dialled.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    General,
    Renewal,
}

/// One order for each purpose. Two retry loops that share an order can alternate, so that one never dials the only live manager.
#[derive(Debug, Default)]
pub(crate) struct DialOrders {
    general: DialOrder,
    renewal: DialOrder,
}

impl DialOrders {
    pub(crate) fn next<'a>(&mut self, purpose: Purpose, addrs: &'a [String]) -> Option<&'a str> {
        match purpose {
            Purpose::General => self.general.next(addrs),
            Purpose::Renewal => self.renewal.next(addrs),
        }
    }
}

/// A round robin over addresses that may change between calls.
#[derive(Debug, Default)]
struct DialOrder {
    taken: usize,
    last: Option<String>,
}

impl DialOrder {
    /// Returns the next address. Skips the previous one if possible, because a manager that just failed takes seconds to time out.
    fn next<'a>(&mut self, addrs: &'a [String]) -> Option<&'a str> {
        let at = |turn: usize| addrs.get(turn % addrs.len().max(1));
        if at(self.taken) == self.last.as_ref() {
            self.taken += 1;
        }
        let addr = at(self.taken)?;
        self.taken += 1;
        self.last = Some(addr.clone());
        Some(addr)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(turns: &mut DialOrder, addrs: &str) -> Option<String> {
        let addrs: Vec<String> = addrs.chars().map(String::from).collect();
        turns.next(&addrs).map(str::to_owned)
    }

    #[test]
    fn renewals_dial_every_manager_while_sessions_retry() {
        let (mut orders, addrs) = (DialOrders::default(), ["a", "b"].map(String::from));
        let renewals = [(); 2].map(|()| {
            orders.next(Purpose::General, &addrs);
            orders.next(Purpose::Renewal, &addrs)
        });
        assert_eq!(renewals, [Some("a"), Some("b")]);
    }

    #[test]
    fn each_has_its_turn_and_the_only_one_has_all() {
        for (addrs, expected) in [("abc", "abca"), ("a", "aaaa"), ("", "")] {
            let mut turns = DialOrder::default();
            assert_eq!((0..4).filter_map(|_| next(&mut turns, addrs)).collect::<String>(), expected);
        }
    }

    #[test]
    fn the_last_one_is_passed_over_though_the_order_is_another_now() {
        let mut turns = DialOrder::default();
        assert_eq!(next(&mut turns, "a").as_deref(), Some("a"));
        assert_eq!(next(&mut turns, "cab").as_deref(), Some("b"));
    }
}
