//! The tasks of a service by slot.

use crate::state::{State, derived::tasks::is_live};
use proto::model::{NodeId, Service, ServiceId, SlotKey, Task, TaskState};
use std::sync::Arc;

/// The tasks of a service, those of one slot side by side.
pub(crate) struct Slots<'a>(Vec<&'a Task>);

/// The tasks of one slot, in no particular order; there is at least one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlotTasks<'a> {
    pub key: SlotKey,
    pub tasks: &'a [&'a Task],
}

impl<'a> Slots<'a> {
    pub fn of(state: &'a State, service: ServiceId) -> Self {
        Self::made_of(state.tasks_of(service))
    }

    /// Those of some tasks of a service, of which those of one slot are side by side.
    pub fn made_of(tasks: impl IntoIterator<Item = &'a Arc<Task>>) -> Self {
        Self(tasks.into_iter().map(AsRef::as_ref).collect())
    }

    pub fn iter(&self) -> impl Iterator<Item = SlotTasks<'_>> {
        self.0.chunk_by(|a, b| a.slot == b.slot).map(|tasks| SlotTasks { key: tasks[0].slot, tasks })
    }
}

impl<'a> SlotTasks<'a> {
    /// The tasks that are meant to be ready or to run.
    pub fn live(&self) -> impl Iterator<Item = &'a Task> + use<'a> {
        self.tasks.iter().copied().filter(|task| is_live(task))
    }

    /// Whether nothing has to be made for the slot.
    pub fn is_filled(&self, service: &Service) -> bool {
        self.live().next().is_some() || is_given_up(service, self.key)
    }

    /// Whether a task was to take the slot over on a node with fewer, and has ended or was stopped while the one before it goes on.
    pub fn was_moved_in_vain(&self, task: &Task) -> bool {
        task.moved.is_some() && !is_live(task) && self.live().any(|other| age(other) < age(task))
    }

    /// The tasks that go once the newest one has taken the slot over.
    pub fn overtaken(&self) -> impl Iterator<Item = &'a Task> + use<'a> {
        let runnable = self.tasks.iter().copied().filter(|task| task.is_runnable());
        let newest = runnable.clone().map(age).max();
        runnable.filter(move |task| Some(age(task)) != newest)
    }

    /// The newest of the tasks that are not meant to run any more.
    pub fn newest_stopped(&self) -> Option<&'a Task> {
        self.tasks.iter().copied().filter(|task| !is_live(task)).max_by_key(|task| age(task))
    }
}

/// Whether the restart policy allows the slot no further task.
pub(crate) fn is_given_up(service: &Service, slot: SlotKey) -> bool {
    service.restarts.get(&slot).is_some_and(|history| history.given_up.is_some())
}

/// Clears the restart history of the slots that were given up without completing, so that they get new tasks. Returns `None`
/// if there are none.
pub(crate) fn with_failed_slots_reset(state: &State, service: &Service) -> Option<Service> {
    let mut restarts = service.restarts.clone();
    restarts.retain(|_, history| {
        let last = history.given_up.as_ref().and_then(|given_up| state.task(given_up.task));
        last.is_none_or(|task| task.status.state == TaskState::Complete)
    });
    (restarts.len() < service.restarts.len()).then(|| Service { restarts, ..service.clone() })
}

/// Returns the node that a slot may return to despite resource pressure: the one on which its last task ended, if that had
/// the same version and was not rejected.
pub(crate) fn last_node(
    state: &State,
    service: ServiceId,
    slot: SlotKey,
    task_version: u64,
) -> Option<NodeId> {
    let assigned =
        state.tasks_in(service, slot).filter(|it| it.status.state >= TaskState::Assigned && !it.preflight);
    let last = assigned.max_by_key(|task| age(task))?;
    let has_ended = last.status.state.is_terminal() && last.status.state != TaskState::Rejected;
    last.node.filter(|_| has_ended && last.task_version == task_version)
}

/// Orders the tasks of a slot from old to new; no two of them count as made at the same time.
pub(crate) fn age(task: &Task) -> impl Ord + use<> {
    task.created_at
}
