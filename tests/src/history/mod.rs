//! What clients asked of a few registers at the same time, and whether the answers could have come from one register that does
//! one thing after the other (linearizability: Herlihy and Wing, 1990).
//!
//! A register is a label of a config. [`Clients`] ask through every manager while faults happen; [`check`] judges.

mod check;
#[cfg(test)]
mod check_tests;
mod clients;

pub use check::{Anomaly, check};
pub use clients::{Clients, Registers};

use std::{fmt, time::Duration};

/// What a register holds. Each value is written once at most, so that a read tells which write it saw.
pub type Value = u64;

/// What every register holds at first.
pub const FIRST: Value = 0;

/// What a client asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    /// What the register holds.
    Read,
    /// To hold this from now on.
    Write(Value),
    /// The same, if it holds what the client believes.
    Replace {
        /// What it has to hold.
        from: Value,
        /// What it is to hold.
        to: Value,
    },
}

/// What a client was told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientResponse {
    /// What the register holds.
    Holds(Value),
    /// The change was made.
    Done,
    /// Nothing was changed.
    Refused,
    /// Nothing that can be relied on: a change may have been made, or be made yet.
    Unknown,
}

/// One call and its answer, by the clock of the test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operation {
    /// Who asked.
    pub client: usize,
    /// What.
    pub call: Call,
    /// When.
    pub begun: Duration,
    /// When the answer was there.
    pub ended: Duration,
    /// What it was.
    pub answer: ClientResponse,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, call, begun, ended, answer } = self;
        let (begun, ended) = (begun.as_secs_f64(), ended.as_secs_f64());
        write!(f, "{begun:9.4} to {ended:9.4}  client {client}: {call:?} -> {answer:?}")
    }
}
