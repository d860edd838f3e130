//! Judging a register's history: the search of Wing and Gong (1993), which remembers where it has been as Lowe's (2017) does.
//!
//! Calls whose answer was lost are few and of two kinds, as no value is written twice: what somebody saw was written, and no
//! later than that; what nobody ever saw makes no difference and is left out. So every call that is looked at has to find its
//! place.

use super::{Call, ClientResponse, FIRST, Operation, Value};
use std::{
    collections::{BTreeMap, HashSet},
    fmt,
    time::Duration,
};

/// What no register can have done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anomaly {
    /// What the register held when no further call could have been its next.
    pub held: Value,
    /// The calls of which each should have been answered otherwise, or earlier, or later.
    pub calls: Vec<Operation>,
    /// The last calls before that.
    pub before: Vec<Operation>,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for call in &self.before {
            writeln!(f, "    {call}")?;
        }
        writeln!(f, "  the register held {} then, and none of these could have come next:", self.held)?;
        self.calls.iter().try_for_each(|call| writeln!(f, "    {call}"))
    }
}

/// How many calls before an anomaly are told.
const BEFORE: usize = 12;

/// Looks for an order in which one register would have given all the answers, each between its call's begin and end.
pub fn check(history: &[Operation]) -> Result<(), Anomaly> {
    Search::new(relevant(history)).run()
}

/// The calls that have to find a place, by their begin.
fn relevant(history: &[Operation]) -> Vec<Operation> {
    let seen = first_seen(history);
    let place = |operation: &Operation| {
        let ended = match (operation.call, operation.answer) {
            (_, ClientResponse::Refused) | (Call::Read, ClientResponse::Unknown) => return None,
            (Call::Write(to) | Call::Replace { to, .. }, ClientResponse::Unknown) => *seen.get(&to)?,
            _ => operation.ended,
        };
        // Seen before it was asked for: that is for the search to find.
        Some(Operation { ended: ended.max(operation.begun), ..*operation })
    };
    let mut relevant: Vec<Operation> = history.iter().filter_map(place).collect();
    relevant.sort_by_key(|operation| (operation.begun, operation.ended));
    relevant
}

/// When each value had been seen by somebody, at the latest.
fn first_seen(history: &[Operation]) -> BTreeMap<Value, Duration> {
    let mut seen: BTreeMap<Value, Duration> = BTreeMap::new();
    for operation in history {
        let value = match (operation.call, operation.answer) {
            (Call::Read, ClientResponse::Holds(value)) => value,
            (Call::Replace { from, .. }, ClientResponse::Done) => from,
            _ => continue,
        };
        note(&mut seen, value, operation.ended);
    }
    // What was replaced by a call whose answer was lost had been seen if that call's own value was.
    let lost = history.iter().filter_map(|operation| match (operation.call, operation.answer) {
        (Call::Replace { from, to }, ClientResponse::Unknown) => Some((from, to)),
        _ => None,
    });
    let lost: Vec<(Value, Value)> = lost.collect();
    let pass_on = |seen: &mut BTreeMap<Value, Duration>, (from, to): (Value, Value)| {
        seen.get(&to).copied().is_some_and(|at| note(seen, from, at))
    };
    while lost.iter().any(|&pair| pass_on(&mut seen, pair)) {}
    seen
}

/// Notes that a value was seen; says whether it was not known to be seen that early.
fn note(seen: &mut BTreeMap<Value, Duration>, value: Value, at: Duration) -> bool {
    let is_news = seen.get(&value).is_none_or(|&known| at < known);
    if is_news {
        seen.insert(value, at);
    }
    is_news
}

/// What the register holds after a call, if it could have given that answer.
fn next(held: Value, operation: &Operation) -> Option<Value> {
    match (operation.call, operation.answer) {
        (Call::Read, ClientResponse::Holds(value)) => (value == held).then_some(held),
        (Call::Write(to), _) => Some(to),
        (Call::Replace { from, to }, _) => (from == held).then_some(to),
        (Call::Read, _) => Some(held),
    }
}

struct Search {
    calls: Vec<Operation>,
    is_placed: Vec<bool>,
    /// In the order that is tried.
    order: Vec<Placed>,
    held: Value,
    /// Stands for the set of calls that are placed: the numbers of all of them, added without a carry.
    set: u128,
    /// Where it has been in vain.
    known: HashSet<(u128, Value)>,
    /// Where it came furthest.
    furthest: Option<(usize, Anomaly)>,
}

struct Placed {
    call: usize,
    held_before: Value,
    /// Whether another call may be tried in its place.
    is_choice: bool,
}

impl Search {
    fn new(calls: Vec<Operation>) -> Self {
        let is_placed = vec![false; calls.len()];
        let (order, known, furthest) = (Vec::new(), HashSet::new(), None);
        Self { calls, is_placed, order, held: FIRST, set: 0, known, furthest }
    }

    fn run(mut self) -> Result<(), Anomaly> {
        let (mut first, mut from) = (0, 0);
        loop {
            while self.is_placed.get(first) == Some(&true) {
                first += 1;
            }
            if first == self.calls.len() {
                return Ok(());
            }
            if let Some((call, is_choice)) = self.find(first, from) {
                self.place(call, is_choice);
                from = 0;
                continue;
            }
            self.note(first);
            loop {
                let Some(last) = self.order.pop() else {
                    return Err(self.furthest.expect("it was noted just now").1);
                };
                self.take_back(&last);
                first = first.min(last.call);
                if last.is_choice {
                    from = last.call + 1;
                    break;
                }
            }
        }
    }

    /// The calls that may come next: those that began before any other that is left had ended.
    fn candidates(&self, first: usize) -> impl Iterator<Item = usize> {
        let mut earliest_end = Duration::MAX;
        let left = (first..self.calls.len()).filter(|&call| !self.is_placed[call]);
        left.take_while(move |&call| {
            let Operation { begun, ended, .. } = self.calls[call];
            let may_be_next = begun <= earliest_end;
            earliest_end = earliest_end.min(ended);
            may_be_next
        })
    }

    /// The next call to try, from a number on, and whether another one could be better.
    fn find(&self, first: usize, from: usize) -> Option<(usize, bool)> {
        let is_seen = |&call: &usize| {
            self.calls[call].call == Call::Read && next(self.held, &self.calls[call]).is_some()
        };
        // A read that fits now changes nothing for the others.
        if from == 0
            && let Some(read) = self.candidates(first).find(is_seen)
        {
            return Some((read, false));
        }
        let leads_on = |&call: &usize| {
            let held = next(self.held, &self.calls[call]);
            held.is_some_and(|held| !self.known.contains(&(self.set ^ number(call), held)))
        };
        self.candidates(first).filter(|&call| call >= from).find(leads_on).map(|call| (call, true))
    }

    fn place(&mut self, call: usize, is_choice: bool) {
        self.order.push(Placed { call, held_before: self.held, is_choice });
        self.held = next(self.held, &self.calls[call]).unwrap_or(self.held);
        self.is_placed[call] = true;
        self.set ^= number(call);
        self.known.insert((self.set, self.held));
    }

    fn take_back(&mut self, last: &Placed) {
        self.is_placed[last.call] = false;
        self.set ^= number(last.call);
        self.held = last.held_before;
    }

    fn note(&mut self, first: usize) {
        if self.furthest.as_ref().is_none_or(|(length, _)| self.order.len() > *length) {
            let before = self.order.iter().rev().take(BEFORE).rev().map(|placed| self.calls[placed.call]);
            let calls = self.candidates(first).map(|call| self.calls[call]);
            let anomaly = Anomaly { held: self.held, calls: calls.collect(), before: before.collect() };
            self.furthest = Some((self.order.len(), anomaly));
        }
    }
}

/// A number for each call, so that sums tell sets apart: two rounds of SplitMix64.
fn number(call: usize) -> u128 {
    let mut numbers = crate::sim::rng::Rng::new(call as u64);
    u128::from(numbers.number()) << 64 | u128::from(numbers.number())
}
