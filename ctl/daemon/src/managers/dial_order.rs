//! Round-robin order in which manager addresses are dialled.

/// Goes through the managers' addresses in their order, which may be others each time.
#[derive(Debug, Default)]
pub(crate) struct DialOrder {
    taken: usize,
    last: Option<String>,
}

impl DialOrder {
    /// The next one: another than the time before, if there is one. Who has just been lost takes seconds to be given up again.
    pub(crate) fn next<'a>(&mut self, addrs: &'a [String]) -> Option<&'a str> {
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
