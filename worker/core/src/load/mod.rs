//! A node's load history and health signals.
//!
//! The [`meter`] turns counters into a [`record`] for each minute, and a [`query`] aggregates records. [`failures`] and
//! [`responses`] cover the last few minutes, in memory only.

pub mod failures;
pub mod meter;
pub mod query;
pub mod record;
pub mod responses;

use std::time::Duration;

/// Returns a share in percent, rounded down; 0 if `whole` is 0.
pub fn percent(part: u64, whole: u64) -> u32 {
    (u128::from(part.min(whole)) * 100).checked_div(u128::from(whole)).unwrap_or(0) as u32
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
