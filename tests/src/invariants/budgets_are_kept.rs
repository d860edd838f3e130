//! The managers take no task down of their own accord that a service's disruption budget needs.
//!
//! A slot is served while a task that is meant to run does so on a node that is not lost, and is ready. A transaction that
//! has tasks stopped and leaves a slot without one may leave no fewer slots served than `min_available` says. It is no breach
//!
//! - that tasks fail by themselves or are lost with their nodes, though nothing else may be stopped then;
//! - that a person removes the service or scales it down; the budget is of the number asked for now;
//! - that the time is over which a node's drain was given;
//! - that a task makes room for a more important one, as there is no other way (`scheduler::preemption`);
//! - that a global service leaves a node that is drained or does not fit any more, as it has no other place.
//!
//! Seen red: without the budget in `View::begin_slots`, `enforcer`, `restart` or `handover`, and when a decision does not rest on
//! tasks that are about to run.

use super::{Broken, Kept, Step, named};
use crate::sim::group::EPOCH_MS;
use manager_core::{
    queries::placement,
    state::{Change, State},
};
use proto::model::{
    Availability, DesiredState, NodeState, Service, ServiceSpec, SlotKey, Task, TaskState, Timestamp,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// How far a leader's clock is off at most.
const CLOCKS_APART: Duration = Duration::from_secs(2);

/// Looks at the tasks that a transaction has stopped.
pub(super) fn check(step: &Step<'_>, now: Duration) -> Kept {
    let now = Timestamp(EPOCH_MS) + now + CLOCKS_APART;
    for id in step.services() {
        let Some(service) = step.after.service(id).filter(|service| !service.removing) else { continue };
        let Some(min) = service.spec.min_available else { continue };
        let (before, after) = (served(step.before, service), served(step.after, service));
        let stopped = stopped(step, service);
        let breach =
            stopped.iter().find(|task| !after.contains(&task.slot) && !is_excused(step.before, task, now));
        let needed = min.of(match service.replicas() {
            Some(replicas) => replicas as usize,
            None => slots(step.before, service).len(),
        });
        if let Some(task) = breach
            && after.len() < needed
        {
            let what = format!(
                "{}, was stopped: of {} slots that were served {} are, and {needed} have to be",
                named(task),
                before.len(),
                after.len()
            );
            return Err(Broken::new("budgets_are_kept", what));
        }
    }
    Ok(())
}

/// The slots that have a task which is meant to run.
fn slots(state: &State, service: &Service) -> BTreeSet<SlotKey> {
    state.tasks_of(service.id).filter(|task| task.is_runnable()).map(|task| task.slot).collect()
}

pub(super) fn served(state: &State, service: &Service) -> BTreeSet<SlotKey> {
    state.tasks_of(service.id).filter(|task| serves(state, task)).map(|task| task.slot).collect()
}

fn serves(state: &State, task: &Task) -> bool {
    let node = task.node.and_then(|node| state.node(node));
    task.desired <= DesiredState::Running
        && task.status.state == TaskState::Running
        && task.status.is_ready()
        && node.is_some_and(|node| node.status.state != NodeState::Down)
}

/// The tasks of a service that served until the managers had them stopped.
pub(super) fn stopped<'a>(step: &Step<'a>, service: &Service) -> Vec<&'a Arc<Task>> {
    let stopped = step.transaction.changes.iter().filter_map(|change| match change {
        // What is to be removed was scaled down.
        Change::SetDesired { task, desired: DesiredState::Shutdown } => step.before.task(*task),
        _ => None,
    });
    stopped.filter(|task| task.service == service.id && serves(step.before, task)).collect()
}

/// Whether a task had to go whatever became of the service.
fn is_excused(state: &State, task: &Task, now: Timestamp) -> bool {
    let Some(node) = task.node.and_then(|node| state.node(node)) else { return true };
    let is_drained = node.spec.availability == Availability::Drain;
    match task.slot {
        SlotKey::Replica(_) => is_drained && node.drain_until.is_some_and(|until| until <= now),
        SlotKey::Node(_) => {
            let suits = |spec: &ServiceSpec| placement::suits(node, &spec.task);
            let service = state.service(task.service);
            is_drained || !suits(&task.spec) || service.is_none_or(|service| !suits(&service.spec))
        }
    }
}
