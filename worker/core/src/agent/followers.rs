//! Followers: a follower's container runs only while its owner's does.
//!
//! ```text
//! start:  owner starts -> its hooks, and its probes if awaited -> followers are prepared and start
//! stop:   owner drains -> followers stop -> owner stops
//! crash:  owner exits  -> followers stop -> the owner may restart in place -> followers restart
//! ```

use super::task_machine::{Link, OwnerState, TaskMachine};
use proto::model::{Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// The pairs of owner and follower among the node's tasks.
#[derive(Debug, Default)]
pub(super) struct Followers(BTreeSet<(TaskId, TaskId)>);

impl Followers {
    pub fn add(&mut self, task: &Task) {
        self.0.extend(task.owner.map(|owner| (owner, task.id)));
    }

    pub fn remove(&mut self, task: &Task) {
        task.owner.into_iter().for_each(|owner| _ = self.0.remove(&(owner, task.id)));
    }

    /// Returns the followers of a task.
    pub fn of(&self, owner: TaskId) -> impl Iterator<Item = TaskId> {
        let [first, last] = [0, u128::MAX].map(|bits| (owner, TaskId::from_bits(bits)));
        self.0.range(first..=last).map(|(_, follower)| *follower)
    }

    /// Returns what a task has to know of its owner and its followers.
    pub fn link(&self, tasks: &BTreeMap<TaskId, TaskMachine>, task: &Task) -> Link {
        let owner = task.spec.task.follows.as_ref().map(|follows| {
            let owner = task.owner.and_then(|id| tasks.get(&id));
            owner.map_or(OwnerState::Gone, |owner| owner.as_owner(follows.awaits_health))
        });
        let has_followers = self.of(task.id).filter_map(|id| tasks.get(&id)).any(TaskMachine::may_run);
        Link { owner, has_followers }
    }
}
