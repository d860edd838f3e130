//! How far a service must have come before another one that depends on it is started.

use crate::state::State;
use proto::{
    model::{
        DesiredState, Name, Problems, Service, ServiceMode, SlotKey, StackCondition, StackDependency,
        StackSpec, TaskReason, TaskState, TaskStatus,
    },
    wire::ErrorObject,
};
use std::collections::BTreeSet;

/// Returns whether a dependency meets its condition. One that does not exist does.
pub fn is_met(state: &State, dependency: &StackDependency) -> bool {
    state.service_named(&dependency.service).is_none_or(|service| meets(state, service, dependency.condition))
}

/// Returns whether a service meets a condition with its current spec.
pub fn meets(state: &State, service: &Service, condition: StackCondition) -> bool {
    if service.spec.schedule.is_some() && condition == StackCondition::Started {
        // It is there, and its first run may be a month away.
        return true;
    }
    let wanted = wanted(state, service);
    // A follower may open the port that its owner awaits, and may itself wait for a service that depends on the owner.
    let is_owner = !state.followers_of(&service.spec).is_empty();
    let awaits_port = |status: &TaskStatus| {
        is_owner && status.state == TaskState::Starting && status.reason == Some(TaskReason::NotListening)
    };
    let has_begun = |status: &TaskStatus| {
        // Only a started container has a probe result.
        let is_probed = status.state == TaskState::Starting && status.health.is_some();
        is_probed || awaits_port(status) || status.state >= TaskState::Running
    };
    let is_healthy = |status: &TaskStatus| {
        (status.state == TaskState::Running || awaits_port(status)) && status.is_ready()
    };
    if service.spec.mode.is_job() && condition == StackCondition::Completed {
        let end = service.job.as_ref().and_then(|run| run.end.as_ref());
        return end.is_some_and(|end| end.failure.is_none());
    }
    match condition {
        StackCondition::Started => slots(state, service, has_begun) >= wanted,
        StackCondition::Healthy => slots(state, service, is_healthy) >= wanted,
        StackCondition::Completed => {
            slots(state, service, |status| status.state == TaskState::Complete) >= wanted
        }
    }
}

/// Notes which services are to wait for runs of a job on a schedule.
pub fn check(spec: &StackSpec, problems: &mut Problems) {
    let is_scheduled =
        |name: &Name| spec.services.iter().any(|one| one.spec.name == *name && one.spec.schedule.is_some());
    for one in &spec.services {
        let waits_for_run =
            |it: &&StackDependency| it.condition != StackCondition::Started && is_scheduled(&it.service);
        for dependency in one.depends_on.iter().filter(waits_for_run) {
            let message = format!(
                "cannot wait for {}, because it is a scheduled job: use condition: service_started",
                in_words(dependency)
            );
            problems.add(&ErrorObject::new("service", &one.spec.name), message);
        }
    }
}

/// What is waited for, in words.
pub fn in_words(dependency: &StackDependency) -> String {
    let name = &dependency.service;
    match dependency.condition {
        StackCondition::Started => format!("service {name} to be started"),
        StackCondition::Healthy => format!("service {name} to be healthy"),
        StackCondition::Completed => format!("service {name} to complete"),
    }
}

/// Returns how many slots a service should have.
pub fn wanted(state: &State, service: &Service) -> usize {
    let service = super::followers::scaled_by(state, service);
    match service.spec.mode {
        ServiceMode::Replicated { .. } => service.replicas().unwrap_or(0) as usize,
        // Not all of its tasks are there at the same time.
        ServiceMode::ReplicatedJob { total, max_concurrent } => total.min(max_concurrent) as usize,
        // As many as there are nodes that fit: at least one, so that it is not thought to be there before it is.
        ServiceMode::Global | ServiceMode::GlobalJob => {
            let live = state.tasks_of(service.id).filter(|task| task.desired <= DesiredState::Running);
            live.map(|task| task.slot).collect::<BTreeSet<SlotKey>>().len().max(1)
        }
    }
}

/// How many places have a task of the present version of which this is so. What failed was never there.
pub fn slots(state: &State, service: &Service, is_so: impl Fn(&TaskStatus) -> bool) -> usize {
    let failed = [TaskState::Rejected, TaskState::Orphaned, TaskState::Failed];
    let tasks = state.tasks_of(service.id).filter(|task| {
        let status = &task.status;
        task.task_version == service.task_version && is_so(status) && !failed.contains(&status.state)
    });
    tasks.map(|task| task.slot).collect::<BTreeSet<SlotKey>>().len()
}
