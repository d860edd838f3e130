//! A task is moved only to where that spreads tasks better, once all moves under way have come to their end.
//!
//! Seen red: with a measure that does not count the task where it goes.

use super::{Broken, Kept};
use manager_core::{
    rebalancer::imbalance,
    state::{Change, State, Transaction},
};

/// Looks at a transaction that a leader is about to propose, and at the state it is decided from.
pub(super) fn check(state: &State, transaction: &Transaction) -> Kept {
    let moved = transaction.changes.iter().filter_map(|change| match change {
        Change::CreateTask(new) if new.moved.is_some() => Some(new),
        _ => None,
    });
    for new in moved {
        let mut after = state.clone();
        let applied = after.apply(transaction);
        let (was, is) = (imbalance(state), imbalance(&after));
        if applied.is_err() || is >= was {
            let what = format!("slot {} is moved, and {was:?} becomes {is:?}", new.slot);
            return Err(Broken::new("moves_make_things_better", what));
        }
    }
    Ok(())
}
