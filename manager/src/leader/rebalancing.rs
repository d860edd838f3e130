//! Rate limit for the leader's rebalancing checks, since each has to scan all tasks to decide whether any
//! should move.

use crate::clock::RandomIds;
use manager_core::{
    Decision,
    queries::contacts::Liveness,
    rebalancer::{self, Search},
    state::State,
};
use proto::model::Timestamp;
use std::time::{Duration, Instant};

/// The shortest time between two looks.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// How many times as long as a look took the leader does other things, so that large clusters are not slowed down.
const PAUSE_SHARE: u32 = 20;
/// The same while a person waits for the moves.
const PAUSE_SHARE_AWAITED: u32 = 2;

/// When it was looked.
#[derive(Debug, Default)]
pub struct Rebalancing {
    /// When it may be looked again.
    next_at: Timestamp,
    search: Search,
}

impl Rebalancing {
    /// Decides the next move if nothing else is to be decided, and it is time to look.
    pub fn after(
        &mut self,
        mut decision: Decision,
        state: &State,
        now: Timestamp,
        liveness: &Liveness,
    ) -> Decision {
        if !rebalancer::is_on(state) {
            self.search = Search::default();
            return decision;
        }
        if !decision.is_empty() {
            return decision;
        }
        if now < self.next_at {
            decision.wake(self.next_at);
            return decision;
        }
        let began = Instant::now();
        let decision = self.search.after(decision, state, now, &mut RandomIds, liveness);
        self.next_at = now + pause(state, began.elapsed());
        decision
    }
}

/// How long nobody looks after a look that took so long.
fn pause(state: &State, look: Duration) -> Duration {
    let share = if rebalancer::is_awaited(state) { PAUSE_SHARE_AWAITED } else { PAUSE_SHARE };
    (look * share).max(PAUSE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::TestHarness;

    #[test]
    fn who_waits_for_moves_does_not_wait_for_the_leader_to_do_other_things() {
        let mut harness = TestHarness::new();
        let look = Duration::from_secs(1);
        assert_eq!(pause(&harness.state, look), Duration::from_secs(20));
        let (_, asked) = rebalancer::begin(&harness.state, harness.now).unwrap();
        harness.apply(&asked.unwrap());
        assert_eq!(pause(&harness.state, look), Duration::from_secs(2));
    }
}
