//! The judge judged: histories known to be right and wrong, and short ones compared with trying every order.

use super::{Call, ClientResponse, FIRST, Operation, Value, check};
use crate::sim::rng::Rng;
use std::time::Duration;

fn operation(client: usize, call: Call, answer: ClientResponse, begun: u64, ended: u64) -> Operation {
    let [begun, ended] = [begun, ended].map(Duration::from_millis);
    Operation { client, call, begun, ended, answer }
}

fn read(value: Value, begun: u64, ended: u64) -> Operation {
    operation(0, Call::Read, ClientResponse::Holds(value), begun, ended)
}

fn write(value: Value, begun: u64, ended: u64) -> Operation {
    operation(1, Call::Write(value), ClientResponse::Done, begun, ended)
}

fn lost(operation: Operation) -> Operation {
    Operation { answer: ClientResponse::Unknown, ..operation }
}

fn replace(from: Value, to: Value, begun: u64, ended: u64) -> Operation {
    operation(2, Call::Replace { from, to }, ClientResponse::Done, begun, ended)
}

#[test]
fn calls_at_the_same_time_may_take_any_order() {
    let histories = [
        vec![write(1, 0, 10), read(FIRST, 5, 6), read(1, 7, 8)],
        vec![write(1, 0, 10), write(2, 0, 10), read(2, 11, 12), read(2, 13, 14)],
        vec![write(1, 0, 10), replace(1, 2, 5, 20), read(1, 6, 15), read(2, 16, 17)],
        // Made long after its client gave up.
        vec![lost(write(1, 0, 10)), write(2, 11, 12), read(2, 13, 14), read(1, 15, 16)],
        vec![lost(replace(FIRST, 1, 0, 1)), replace(1, 2, 5, 6), lost(write(3, 7, 8)), read(2, 9, 10)],
    ];
    for history in histories {
        assert_eq!(check(&history), Ok(()), "{history:?}");
    }
}

#[test]
fn what_no_register_does_is_found_and_named() {
    let refused = Operation { answer: ClientResponse::Refused, ..write(1, 0, 10) };
    let histories = [
        // A stale read, a lost write, a value that comes back.
        vec![write(1, 0, 10), read(FIRST, 11, 12)],
        vec![write(1, 0, 10), write(2, 11, 12), read(1, 13, 14)],
        vec![write(1, 0, 10), write(2, 0, 10), read(1, 11, 12), read(2, 13, 14), read(1, 15, 16)],
        // Both replaced the same value.
        vec![replace(FIRST, 1, 0, 10), replace(FIRST, 2, 0, 10)],
        // Refused and yet made; seen before it was asked for; from nowhere.
        vec![refused, read(1, 11, 12)],
        vec![read(1, 0, 1), lost(write(1, 5, 6))],
        vec![read(7, 0, 1)],
    ];
    for history in histories {
        assert!(check(&history).is_err(), "{history:?}");
    }
    let anomaly = check(&[write(1, 0, 10), read(FIRST, 11, 12)]).unwrap_err();
    assert_eq!((anomaly.held, anomaly.calls, anomaly.before.len()), (1, vec![read(FIRST, 11, 12)], 1));
}

/// Tries every order, and for each call whose answer was lost also that it was never made.
fn any_order_does(left: &[Operation], held: Value) -> bool {
    let is_done = |call: &Operation| matches!(call.answer, ClientResponse::Unknown | ClientResponse::Refused);
    if left.iter().all(is_done) {
        return true;
    }
    let answered = left.iter().filter(|call| !is_done(call));
    let earliest_end = answered.map(|call| call.ended).min().unwrap_or(Duration::MAX);
    left.iter().enumerate().filter(|(_, call)| call.begun <= earliest_end).any(|(place, call)| {
        let after = match (call.call, call.answer) {
            (_, ClientResponse::Refused) | (Call::Read, ClientResponse::Unknown) => return false,
            (Call::Read, ClientResponse::Holds(value)) if value != held => return false,
            (Call::Replace { from, .. }, _) if from != held => return false,
            (Call::Read, _) => held,
            (Call::Write(to) | Call::Replace { to, .. }, _) => to,
        };
        let mut rest = left.to_vec();
        rest.remove(place);
        any_order_does(&rest, after)
    })
}

/// Up to seven calls that a register answered, some of them wrongly.
fn short_history(rng: &mut Rng) -> Vec<Operation> {
    let (mut held, mut at) = (FIRST, 0);
    let count = rng.between(2, 7);
    let mut calls = Vec::new();
    for value in 1..=count {
        at += rng.between(0, 3);
        let seen = if rng.chance(15) { rng.between(0, count) } else { held };
        let (call, answer) = match rng.between(0, 3) {
            0 | 1 => (Call::Read, ClientResponse::Holds(seen)),
            2 => (Call::Write(value), ClientResponse::Done),
            _ => (Call::Replace { from: seen, to: value }, ClientResponse::Done),
        };
        let answer = if rng.chance(15) { ClientResponse::Unknown } else { answer };
        if let (Call::Write(to) | Call::Replace { to, .. }, false) =
            (call, answer == ClientResponse::Unknown && rng.chance(50))
        {
            held = to;
        }
        let (before, after) = (rng.between(0, 4), rng.between(0, 4));
        calls.push(operation(0, call, answer, (at + 4) - before, at + 4 + after));
    }
    calls
}

#[test]
fn short_histories_are_judged_as_by_trying_every_order() {
    let mut rng = Rng::new(1);
    let mut right = 0;
    for _ in 0..20_000 {
        let history = short_history(&mut rng);
        let expected = any_order_does(&history, FIRST);
        assert_eq!(check(&history).is_ok(), expected, "{history:?}");
        right += usize::from(expected);
    }
    assert!((4_000..18_000).contains(&right), "{right} were right: both kinds have to be tried");
}

#[test]
fn a_long_history_of_many_clients_is_judged_at_once() {
    let mut rng = Rng::new(2);
    let (mut held, mut history) = (FIRST, Vec::new());
    for value in 1..=20_000 {
        let at = value * 10;
        let (call, answer) = match rng.chance(50) {
            true => (Call::Read, ClientResponse::Holds(held)),
            false => (Call::Write(value), ClientResponse::Done),
        };
        if call != Call::Read {
            held = value;
        }
        history.push(operation(0, call, answer, at - rng.between(0, 80).min(at), at + rng.between(0, 80)));
    }
    assert_eq!(check(&history), Ok(()));
    history.push(read(held - 1, 300_000, 300_001));
    assert!(check(&history).is_err());
}
