//! Slots that had no node before a rollout. They get the new spec, but neither delay nor fail it.
//!
//! The rollout records their number and not the slots, because a pending task can take the node that another slot's old task frees.

use super::slot::is_outdated;
use crate::{
    queries::{
        conditions,
        slots::{SlotTasks, Slots},
    },
    state::{
        State,
        derived::tasks::{holds_node, is_lost},
    },
};
use proto::model::{Rollout, Service, Task, TaskState};
use std::num::NonZeroU32;

/// Returns the task of a slot that has none on a reachable node: a pending one, or else one that is lost with its node.
pub(crate) fn pending_task<'a>(state: &State, slot: &SlotTasks<'a>) -> Option<&'a Task> {
    let pending = slot.live().find(|task| task.status.state == TaskState::Pending);
    let task = pending.or_else(|| slot.live().find(|task| is_lost(state, task)))?;
    slot.tasks.iter().all(|task| !holds_node(task) || is_lost(state, task)).then_some(task)
}

/// Returns the rollout with its number of such slots, if it has begun none and has yet to record that.
///
/// At least as many slots must run as served before. If none did, only the pending ones can show that the new spec works.
pub(super) fn counted(state: &State, service: &Service, rollout: &Rollout) -> Option<Rollout> {
    let serving = state.served(service.id).serving;
    if !rollout.slots.is_empty() || serving == 0 || !state.has_gradual_releases() {
        return None;
    }
    let slots = Slots::of(state, service.id);
    let count =
        slots.iter().filter(|slot| pending_task(state, slot).is_some() && is_outdated(slot, service)).count();
    let count = count.min(conditions::wanted(state, service).saturating_sub(serving));
    let unplaced = NonZeroU32::new(u32::try_from(count).ok()?);
    (unplaced > rollout.unplaced).then(|| Rollout { unplaced, ..rollout.clone() })
}

/// Returns how many slots of a rollout may stay pending.
pub(crate) fn allowed(rollout: &Rollout) -> usize {
    rollout.unplaced.map_or(0, |count| count.get() as usize)
}
