//! How much of a repository's data the daily maintenance reads.

use super::retention::DAY;
use crate::state::{
    State,
    records::backups::{BackupSet, Location},
};
use proto::model::Timestamp;

/// The days in which all data is read, unless that exceeds the bucket's limit.
const DAYS_MIN: u64 = 7;
/// restic divides a repository into at most this many parts.
const PARTS_MAX: u64 = 256;

/// The share of a repository to read on one day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckPart {
    /// The day, counted from 1970.
    pub day: u64,
    /// The part, from 1; 0 for none.
    pub part: u32,
    /// The number of parts.
    pub parts: u32,
}

impl CheckPart {
    /// Returns today's share of a repository that is read once a week.
    pub fn weekly(now: Timestamp) -> Self {
        Self::over(DAYS_MIN, now)
    }

    /// Returns today's share of a volume's repository.
    pub fn of(state: &State, location: Location, now: Timestamp) -> Self {
        let backups = state.backups();
        let limit = backups.target.as_ref().and_then(|it| it.verify_limit_bytes);
        let total_bytes =
            || backups.sets.values().map(|set| bytes_in_bucket(set)).fold(0, u64::saturating_add);
        match limit.filter(|_| location == Location::Bucket) {
            None => Self::weekly(now),
            Some(0) => Self { part: 0, ..Self::weekly(now) },
            Some(limit) => match total_bytes().div_ceil(limit) {
                ..=DAYS_MIN => Self::weekly(now),
                // The parts then stay the same while the data grows.
                days => Self::over(days.checked_next_power_of_two().unwrap_or(u64::MAX), now),
            },
        }
    }

    fn over(days: u64, now: Timestamp) -> Self {
        let (day, parts) = (now.since(Timestamp::default()).as_secs() / DAY.as_secs(), days.min(PARTS_MAX));
        let days_per_part = days / parts;
        let part = if day % days_per_part == 0 { 1 + day / days_per_part % parts } else { 0 };
        Self { day, part: part as u32, parts: parts as u32 }
    }
}

/// Estimates a repository's size before compression: its oldest snapshot, and what the others added.
fn bytes_in_bucket(set: &BackupSet) -> u64 {
    let mut held = set.snapshots.iter().filter(|it| it.locations.contains(&Location::Bucket));
    let oldest = held.next_back().map_or(0, |it| it.size_bytes);
    held.map(|it| it.added_bytes).fold(oldest, u64::saturating_add)
}
