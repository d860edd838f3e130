//! Backlog: how far nodes are with a large plan.
//!
//! A leader places tasks faster than it can tell ten thousand nodes of them and write down their answers. If it went on at once, these would
//! wait ever longer, be repeated for that, and be about tasks all over its memory. So the next plan waits until half of this one has
//! arrived. Nodes say something of a task within a moment, however long it takes to start.

use crate::state::{Change, State, Transaction};
use proto::model::{TaskId, TaskState};
use std::time::Duration;

/// A plan is large that places so many tasks.
const LARGE: usize = 2_000;
/// About so many of them are looked at.
const SAMPLE: usize = 200;

/// Some of the tasks that a plan places.
#[derive(Debug)]
pub struct Backlog(Vec<TaskId>);

impl Backlog {
    /// It is waited for no longer than this: nodes may be gone, which is to be decided as well.
    pub const WAIT_MAX: Duration = Duration::from_secs(5);

    /// That of a plan; `None` if it is not large.
    pub fn of(plan: &[Transaction]) -> Option<Self> {
        let placed =
            plan.iter().flat_map(|transaction| &transaction.changes).filter_map(|change| match change {
                Change::AssignTask { task, .. } => Some(*task),
                _ => None,
            });
        let count = placed.clone().count();
        // By their ids, which are random. Every so many of the plan might all be on one node, as nodes take turns.
        let is_drawn = |task: &TaskId| task.bits() % (count as u128 | 1) < SAMPLE as u128;
        (count >= LARGE).then(|| Self(placed.filter(is_drawn).collect()))
    }

    /// Whether nodes have answered for half of them. The others are on their way while the next plan is made.
    pub fn is_worked_off(&self, state: &State) -> bool {
        let is_unheard =
            |id: &&TaskId| state.task(**id).is_some_and(|task| task.status.state == TaskState::Assigned);
        2 * self.0.iter().filter(is_unheard).count() <= self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};

    #[test]
    fn a_large_plan_is_waited_for_until_half_of_it_has_arrived() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.create(service("few").replicas(10));
        assert!(Backlog::of(&harness.pass().transactions).is_none());
        let many = harness.create(service("many").replicas(2_000));
        let backlog = Backlog::of(&harness.pass().transactions).unwrap();
        let tasks: Vec<TaskId> = harness.tasks(many).iter().map(|task| task.id).collect();
        for (heard, is_worked_off) in [(0..600, false), (600..1_400, true)] {
            harness.agents_obey_for(&tasks[heard].iter().copied().collect());
            assert_eq!(backlog.is_worked_off(&harness.state), is_worked_off);
        }
    }
}
