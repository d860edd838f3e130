//! The stages of a pass that take new services to assigned tasks, one by one, to see what each costs.

use super::TestHarness;
use crate::{allocator, moment::Moment, orchestrator::replicated, scheduler, scope::Scope};

impl TestHarness {
    /// Makes the tasks that services lack, which wait for a node then.
    pub fn fill_slots(&mut self) {
        let (all, moment) = (Scope::default(), Moment { now: self.now, leader_since: self.now });
        self.decide(|state, now, ids| replicated::decide(state, &all, usize::MAX, now, ids));
        self.decide(|state, _, _| allocator::decide(state, &all, moment));
    }

    /// Lets the scheduler place the tasks that wait.
    pub fn place(&mut self) {
        let liveness = std::mem::take(&mut self.liveness);
        self.decide(|state, now, _| scheduler::decide(state, now, &liveness));
        self.liveness = liveness;
    }
}
