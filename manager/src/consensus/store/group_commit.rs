//! Group commit: how long changes are batched for the next Raft log entry.
//!
//! An entry costs the managers some processor time and two syncs whatever is in it. Where a few clients ask, each change should be made at
//! once. Where many do, there are more in the next entry if that waits for as long as the last one took, and all of them are
//! answered sooner.

use super::PROPOSALS_WAITING;
use std::time::Duration;

/// So many that wait together are many. Fewer would all be in the next entry after a pause, and leave the processors nothing to do while
/// the disks write it: 64 clients had a fifth less that way.
const MANY: usize = 64;
/// Nobody waits for longer, however long the last entry took.
const PAUSE_MAX: Duration = Duration::from_millis(5);
/// The runtime's clock counts these, so who sleeps may wake as much later. Entries on a fast disk take less.
const TICK: Duration = Duration::from_millis(1);

/// How long to wait for further changes after an entry that took so long, if so many wait already. Into a full queue none can come.
pub(super) fn pause(took: Duration, waiting: usize) -> Duration {
    match (MANY..PROPOSALS_WAITING).contains(&waiting) {
        true => took.saturating_sub(TICK).min(PAUSE_MAX),
        false => Duration::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_changes_are_made_at_once_and_many_wait_for_others_but_not_long() {
        let pauses =
            [(2000, MANY - 1), (2000, MANY), (400, MANY), (90_000, 500), (90_000, PROPOSALS_WAITING)]
                .map(|(took, waiting)| pause(Duration::from_micros(took), waiting).as_millis());
        assert_eq!(pauses, [0, 1, 0, PAUSE_MAX.as_millis(), 0]);
    }
}
