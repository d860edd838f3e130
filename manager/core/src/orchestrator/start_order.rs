//! Start order: a restarted task of a stack waits a bounded time for its `depends_on`, as after a reboot.
//!
//! The conditions are weaker than in a deployment: one task of any version meets them, and a dependency without tasks is
//! not awaited.

use crate::{
    liveness,
    moment::Moment,
    queries::{dependencies::is_owner, failover::REPORT_WAIT},
    state::{
        NewTask, State,
        derived::tasks::{holds_node, is_lost},
    },
};
use proto::model::{
    DesiredState, Service, StackCondition, StackDependency, Task, TaskState, Timestamp, stack::stack_of,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// The longest wait, from the end of the restart delay.
const DEPENDENCY_WAIT: Duration = Duration::from_secs(120);

pub(super) fn applies(state: &State, service: &Service) -> bool {
    !dependencies(state, service).is_empty()
}

/// Leaves the start of a replacement to the handover, if its service has dependencies.
pub(super) fn defer(state: &State, service: &Service, new: NewTask) -> NewTask {
    match applies(state, service) {
        true => NewTask { desired: DesiredState::Ready, start_after: Some(new.at), ..new },
        false => new,
    }
}

/// Returns the latest start of a task whose restart delay has elapsed; `None` if it is no restart, or may not wait longer.
pub(super) fn deadline(task: &Task, moment: Moment) -> Option<Timestamp> {
    Some(moment.due(task.start_after? + DEPENDENCY_WAIT, DEPENDENCY_WAIT)).filter(|&at| at > moment.now)
}

/// Returns from when a service's dependencies count as met if no status changes; `None` if one is not met.
pub(super) fn met_at(state: &State, service: &Service, moment: Moment) -> Option<Timestamp> {
    let mut latest = moment.now;
    for (other, condition) in awaited(state, service) {
        latest =
            latest.max(meeting(state, other, condition).map(|task| trusted_at(state, task, moment)).min()?);
    }
    Some(latest)
}

/// Returns the status message of a prepared task that waits for its dependencies. It is derived for listings, because only
/// a task's node writes its stored status.
pub fn waiting_message(state: &State, task: &Task, now: Timestamp) -> Option<String> {
    let from = task.start_after?;
    let is_held = task.desired == DesiredState::Ready && task.status.state == TaskState::Ready;
    if !is_held || !(from..from + DEPENDENCY_WAIT).contains(&now) {
        return None;
    }
    let awaited = awaited(state, state.service(task.service)?);
    let unmet = awaited.iter().find(|(other, condition)| meeting(state, other, *condition).next().is_none());
    let is_alone = || {
        state
            .tasks_in(task.service, task.slot)
            .all(|it| it.id == task.id || !holds_node(it) || is_lost(state, it))
    };
    let event = match unmet {
        Some((other, StackCondition::Started)) => format!("{} to start", other.spec.name),
        Some((other, _)) => format!("{} to be healthy", other.spec.name),
        None if !awaited.is_empty() && is_alone() => "the current status of its dependencies".to_owned(),
        None => return None,
    };
    Some(format!("waiting for {event} (depends_on, at most {} s)", DEPENDENCY_WAIT.as_secs()))
}

/// Returns the dependencies that have tasks and are not jobs.
fn awaited<'a>(state: &'a State, service: &Service) -> Vec<(&'a Service, StackCondition)> {
    let mut found = Vec::new();
    for dependency in dependencies(state, service) {
        if let Some(other) = state.service_named(&dependency.service)
            && !is_owner(&service.spec, dependency)
            && !other.spec.mode.is_job()
            && state.tasks_of(other.id).any(|task| task.is_runnable())
        {
            found.push((&**other, dependency.condition));
        }
    }
    found
}

/// Returns a service's reachable tasks that meet a condition.
fn meeting<'a>(
    state: &'a State,
    service: &Service,
    condition: StackCondition,
) -> impl Iterator<Item = &'a Arc<Task>> {
    state
        .tasks_of(service.id)
        .filter(move |task| task.is_runnable() && meets(task, condition) && !is_lost(state, task))
}

/// Returns a service's dependencies. A step does not run again, so its own dependencies take its place.
fn dependencies<'a>(state: &'a State, service: &'a Service) -> Vec<&'a StackDependency> {
    let stack = stack_of(&service.spec.labels).and_then(|name| state.stack_named(&name.parse().ok()?));
    let Some(stack) = stack else { return Vec::new() };
    let (mut found, mut visited, mut queue) = (Vec::new(), BTreeSet::new(), vec![&service.spec.name]);
    while let Some(name) = queue.pop() {
        for dependency in
            stack.spec.services.iter().filter(|it| it.spec.name == *name).flat_map(|it| &it.depends_on)
        {
            if dependency.condition != StackCondition::Completed {
                found.push(dependency);
            } else if visited.insert(&dependency.service) {
                queue.push(&dependency.service);
            }
        }
    }
    found
}

fn meets(task: &Task, condition: StackCondition) -> bool {
    match task.status.state {
        TaskState::Starting => condition == StackCondition::Started && task.status.health.is_some(),
        TaskState::Running => condition == StackCondition::Started || task.status.is_ready(),
        _ => false,
    }
}

/// Returns from when a task's status is current. One from before its node's return or this leader's election may predate a
/// reboot, until the node has either reported or been marked down.
fn trusted_at(state: &State, task: &Task, moment: Moment) -> Timestamp {
    let returned = task.node.and_then(|id| state.node(id)).map(|node| (node.status.since, REPORT_WAIT));
    let grace = state.cluster().map(|cluster| liveness::grace(cluster.spec.heartbeat_period));
    let elected = grace.map(|grace| (moment.leader_since, grace.saturating_add(REPORT_WAIT)));
    let events = returned.into_iter().chain(elected).filter(|&(since, _)| task.created_at < since);
    events.map(|(since, wait)| moment.due(since + wait, wait)).max().unwrap_or(moment.now)
}

#[cfg(test)]
#[path = "start_order_tests.rs"]
mod tests;
