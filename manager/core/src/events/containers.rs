//! Events of the tasks' containers.

use super::{Action, Attributes, ClusterEvent, Kind};
use proto::model::Task;
use std::sync::Arc;

/// Whether anything may have happened to a task's container.
pub(super) fn may_tell(task: &Task) -> bool {
    let status = &task.status;
    began(task) || task.preempted_by.is_some() || status.health.is_some() || status.killed_for_memory() > 0
}

fn began(task: &Task) -> bool {
    task.status.running_at.is_some() || task.status.exit.is_some()
}

/// What happened to a task's container, in order: one that ends at once has begun before.
pub(super) fn changes(old: Option<&Arc<Task>>, new: &Arc<Task>) -> Vec<ClusterEvent> {
    let ended = |task: &Task| began(task) && task.status.state.is_terminal();
    let ready = |task: &Task| task.status.health.as_ref().map(|health| health.ready);
    let mut actions = Vec::new();
    if began(new) && !old.is_some_and(|old| began(old)) {
        actions.push(Action::Start);
    }
    if new.preempted_by.is_some() && old.is_none_or(|old| old.preempted_by.is_none()) {
        actions.push(Action::Preempt);
    }
    if new.status.killed_for_memory() > old.map_or(0, |old| old.status.killed_for_memory()) {
        actions.push(Action::OutOfMemory);
    }
    if ended(new) && !old.is_some_and(|old| ended(old)) {
        actions.push(Action::Die);
    } else if !ended(new) {
        let changed = ready(new).filter(|now| old.and_then(|old| ready(old)) != Some(*now));
        actions.extend(changed.map(|ready| if ready { Action::Healthy } else { Action::Unhealthy }));
    }
    let event = |action| {
        let mut attributes = Attributes::new();
        if let (Action::Die, Some(exit)) = (action, new.status.exit) {
            attributes.insert("exitCode".to_owned(), exit.code.to_string());
        }
        if let (Action::Preempt, Some(preemptor)) = (action, &new.preempted_by) {
            attributes.insert("preemptor".to_owned(), preemptor.name.clone());
        }
        ClusterEvent {
            version: new.version,
            kind: Kind::Container,
            action,
            id: new.id.to_string(),
            attributes,
            task: Some(new.clone()),
        }
    };
    actions.into_iter().map(event).collect()
}

/// What docker tells of a container: its image, its name, and its labels.
pub(super) fn attributes(task: &Task) -> Attributes {
    let container = &task.spec.task.container;
    let mut attributes = container.labels.clone();
    let own =
        [("image", container.image.clone()), ("name", task.name())].into_iter().chain(task.swarm_labels());
    attributes.extend(own.map(|(name, value)| (name.to_owned(), value)));
    attributes
}
