//! The `Services` and `Rollouts` checks.

use super::crashes;
use crate::{
    Observed,
    causes::LostNodes,
    observed::{is_global, service_name, task_state},
    problem::{Check, Harm, Object, Problem},
    wording::{some_of, task_reason, with_cause},
};
use proto::wire::{DesiredState, RolloutState, Service, Task, TaskState};
use std::collections::BTreeSet;

/// After this time, a deployment whose missing tasks cannot start counts as stuck. It exceeds the default progress deadline.
const STUCK_AFTER_MS: i64 = 15 * 60_000;

/// Whether the tasks of a service are needed to determine its state.
pub(crate) fn needs_tasks(service: &Service) -> bool {
    let is_behind = service.running_tasks + service.completed_replicas < service.desired_tasks
        || rollout_in_progress(service).is_some();
    !service.removing && (is_behind || is_global(service))
}

fn rollout_in_progress(service: &Service) -> Option<String> {
    let rollout = service.rollout.as_ref()?;
    let kind = match rollout.state() {
        RolloutState::Updating => "update",
        RolloutState::RollbackStarted => "rollback",
        _ => return None,
    };
    Some(match rollout.step_weight {
        Some(weight) => format!("{kind} in progress, the new version gets {weight}% of the requests"),
        None => format!("{kind} in progress, {} of {} slots done", rollout.done, rollout.total),
    })
}

pub(crate) fn check(observed: &Observed, lost: &LostNodes<'_>, now_ms: i64) -> Check {
    let (tasks, failures) = (observed.tasks_by_service(), crashes::by_service(observed));
    let (mut problems, mut out_of_memory, mut converged) = (Vec::new(), Vec::new(), 0);
    for service in observed.live_services() {
        let own = tasks.get(service.id.as_str()).map_or(&[][..], Vec::as_slice);
        let failures =
            failures.get(&(service.id.as_str(), service.task_version)).map_or(&[][..], Vec::as_slice);
        let behind = convergence(observed, service, own, now_ms)
            .map(|it| it.caused_by(lost.of_missing_tasks(service)));
        let crashing =
            crashes::crash_loop(service, failures).map(|it| it.caused_by(lost.of_crashes(service)));
        converged += usize::from(behind.is_none() && crashing.is_none());
        problems.extend(behind.into_iter().chain(crashing));
        if failures.iter().any(|it| it.is_oom_kill) {
            out_of_memory.push(service_name(service));
        }
    }
    let mut summary = format!("{converged} of {} converged", observed.live_services().count());
    if !out_of_memory.is_empty() {
        summary += &format!("; recent OOM kills in {}", some_of(&out_of_memory));
    }
    Check::new(summary, problems)
}

fn convergence(observed: &Observed, service: &Service, own: &[&Task], now_ms: i64) -> Option<Problem> {
    let (name, cause) = (service_name(service), cause(own));
    match &service.job {
        Some(job) if !job.failure.is_empty() => {
            let (reason, command) =
                (format!("job failed: {}", job.failure), format!("shoal service logs {name}"));
            // It is sent as a notice.
            return Some(Object::service(service).problem(Harm::Degraded, reason, &command).alerts_if(false));
        }
        // A job starts tasks all the time.
        Some(_) if cause.is_empty() => return None,
        _ => {}
    }
    // The desired count of a global service leaves out tasks that wait for their restart delay.
    let delayed =
        own.iter().filter(|task| is_global(service) && task.desired() == DesiredState::Ready).count();
    let unfinished = service.desired_tasks.saturating_sub(service.completed_replicas);
    let (running, desired) = (service.running_tasks as usize, unfinished as usize + delayed);
    let missing = || (running < desired).then(|| format!("{running} of {desired} tasks running"));
    let progress = rollout_in_progress(service);
    let rollout_start = service.rollout.as_ref().filter(|_| progress.is_some()).map(|it| it.started_at);
    let reason = with_cause(progress.or_else(missing)?, &cause);
    let is_blocked = running < desired && !cause.is_empty();
    let harm = match rollout_start.or_else(|| observed.running_release(service).map(|it| it.created_at)) {
        Some(start) if !is_blocked || now_ms.saturating_sub(start) < STUCK_AFTER_MS => Harm::Progress,
        _ if running == 0 && service.job.is_none() => Harm::Outage,
        _ => Harm::Degraded,
    };
    if own.iter().copied().any(is_in_health_grace) {
        let reason = format!("{reason}; a task that has not been healthy yet is left running");
        return Some(Object::service(service).problem(harm, reason, &format!("shoal service logs {name}")));
    }
    Some(Object::service(service).problem(harm, reason, &format!("shoal service ps --no-trunc {name}")))
}

/// Returns whether a task is failing its probes, and will not be replaced for it.
fn is_in_health_grace(task: &Task) -> bool {
    let health = task.status.as_ref().and_then(|status| status.health.as_ref());
    task.health_grace
        && task.desired() == DesiredState::Running
        && task_state(task) == TaskState::Starting
        && health.is_some_and(|health| !health.ready)
}

/// Returns why a wanted task is not running: its own reason, or else the last error in a slot without a running task.
fn cause(own: &[&Task]) -> String {
    let all = || own.iter().copied();
    let wanted = || all().filter(|task| task.desired() <= DesiredState::Running);
    let running = wanted().filter(|task| task_state(task) == TaskState::Running);
    let recovered: BTreeSet<&String> = running.map(|task| &task.slot).collect();
    let last_error = || {
        let unrecovered = all().filter(|task| !recovered.contains(&task.slot));
        let errors = unrecovered.filter_map(|task| Some((task.created_at, &task.status.as_ref()?.error)));
        errors.filter(|(_, error)| !error.is_empty()).max().map(|(_, error)| error.clone())
    };
    // The error of a task that serves is the cause of an earlier restart.
    let serves = |task: &Task| {
        let health = task.status.as_ref().and_then(|status| status.health.as_ref());
        task_state(task) == TaskState::Running && health.is_none_or(|health| health.ready)
    };
    wanted()
        .filter(|task| !serves(task))
        .map(task_reason)
        .find(|reason| !reason.is_empty())
        .or_else(last_error)
        .unwrap_or_default()
}

pub(crate) fn rollouts(observed: &Observed) -> Check {
    let paused = |service: &Service| {
        let rollout = service.rollout.as_ref()?;
        let verbs = match rollout.state() {
            RolloutState::Paused => vec!["rollback", "rollout resume"],
            RolloutState::RollbackPaused => vec!["rollout resume"],
            _ => return None,
        };
        let commands: Vec<_> =
            verbs.iter().map(|verb| format!("shoal service {verb} {}", service_name(service))).collect();
        let problem = Object::service(service).problem(Harm::Degraded, rollout.message.clone(), &commands[0]);
        Some(problem.advise(&format!("run '{}'", commands.join("' or '"))))
    };
    let problems: Vec<_> = observed.live_services().filter_map(paused).collect();
    let mut summary = format!("{} paused", problems.len());
    let is_held =
        |it: &&Service| it.rollout.as_ref().is_some_and(|it| it.state() == RolloutState::AwaitingPromotion);
    let held: Vec<_> = observed.live_services().filter(is_held).map(service_name).collect();
    if let Some(first) = held.first() {
        summary += &format!("; awaiting promotion: {} (run 'shoal service promote {first}')", some_of(&held));
    }
    Check::new(summary, problems)
}
