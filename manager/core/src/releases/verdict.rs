//! Whether a service that has a release's spec has succeeded or failed.

use super::order;
use crate::{
    queries::{conditions, dependencies::is_reverted, slots::Slots},
    state::{Change, State},
    updater::unplaced,
};
use proto::model::{
    DesiredState, GivenUp, JobEnd, JobRun, RestartCondition, RestartHistory, RolloutReason, RolloutState,
    Service, ServiceMode, ServiceSpec, SlotKey, StackCondition, StackSpec, Task, TaskId, TaskState,
    TaskStatus, Timestamp,
};
use std::{collections::BTreeMap, sync::Arc};

/// The attempts of a step or job whose spec sets no limit.
const STEP_ATTEMPTS: u32 = 3;
/// The consecutive failures after which a long-running service fails its release. With the default restart delay they take over
/// a minute, which lets an undeclared dependency start.
const SERVICE_ATTEMPTS: u32 = 5;
/// The same for tasks that nodes cannot even prepare.
const REJECTIONS: usize = 3;

/// The state of a service within a release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Its tasks have not all started. The progress deadline applies.
    Starting,
    /// A rollout or a run is in progress, under its own limits.
    InProgress,
    /// All its tasks are ready, but no rollout has monitored them.
    Ready,
    Done,
    Failed(String),
}

/// Returns whether a service is a step, or a job without a schedule.
pub(super) fn runs_once(stack: &StackSpec, spec: &ServiceSpec) -> bool {
    spec.schedule.is_none() && (spec.mode.is_job() || order::is_step(stack, &spec.name))
}

/// Returns whether a task's command is running, and is meant to.
pub(super) fn is_executing(task: &Task) -> bool {
    task.desired == DesiredState::Running
        && matches!(task.status.state, TaskState::Starting | TaskState::Running)
}

pub(super) fn has_completed(state: &State, service: &Service) -> bool {
    conditions::meets(state, service, StackCondition::Completed)
}

/// Judges a service that got the release's spec as `revision`, in a release that started at `since`.
pub(super) fn judge(
    state: &State,
    stack: &StackSpec,
    service: &Service,
    revision: u64,
    since: Timestamp,
) -> Verdict {
    if is_reverted(service, revision) {
        return match &service.rollout {
            Some(rollout) if rollout.state.in_progress() => Verdict::InProgress,
            Some(rollout) => Verdict::Failed(rollout.message.clone()),
            None => Verdict::Failed("it was rolled back".to_owned()),
        };
    }
    if service.spec.schedule.is_some() {
        Verdict::Done
    } else if runs_once(stack, &service.spec) {
        judge_run(state, service)
    } else {
        judge_service(state, service, since)
    }
}

fn judge_run(state: &State, service: &Service) -> Verdict {
    if has_completed(state, service) {
        return Verdict::Done;
    }
    let ended = match &service.job {
        Some(run) => run.end.as_ref().and_then(|end| end.failure.clone()),
        None => given_up(state, service),
    };
    let spec = &service.spec;
    let is_limited =
        spec.task.restart.max_attempts > 0 || spec.job.backoff_limit.is_some() || spec.job.deadline.is_some();
    let exhausted = (!is_limited && failures(state, service) >= STEP_ATTEMPTS)
        .then(|| format!("it failed {STEP_ATTEMPTS} times"));
    match (ended.or(exhausted), &service.rollout) {
        (Some(reason), _) => Verdict::Failed(reason),
        // No restart follows a rollout that has paused without a task.
        (None, Some(it))
            if it.state == RolloutState::Paused && !current_tasks(state, service).any(Task::is_runnable) =>
        {
            Verdict::Failed(it.message.clone())
        }
        _ if current_tasks(state, service).any(|task| task.status.state >= TaskState::Starting) => {
            Verdict::InProgress
        }
        _ => Verdict::Starting,
    }
}

fn judge_service(state: &State, service: &Service, since: Timestamp) -> Verdict {
    if let Some(rollout) = &service.rollout {
        match rollout.state {
            _ if rollout.reason == Some(RolloutReason::PausedByUser) => return Verdict::InProgress,
            RolloutState::Updating | RolloutState::RollingBack | RolloutState::Held => {
                return Verdict::InProgress;
            }
            RolloutState::Paused | RolloutState::RollbackPaused => {
                return Verdict::Failed(rollout.message.clone());
            }
            RolloutState::Completed | RolloutState::RolledBack => {}
        }
    }
    let may_complete = service.spec.task.restart.condition != RestartCondition::Any;
    let has_arrived = |status: &TaskStatus| match status.state {
        TaskState::Running => status.is_ready(),
        other => other == TaskState::Complete && may_complete,
    };
    let arrived = conditions::slots(state, service, has_arrived);
    let wanted = conditions::wanted(state, service);
    if arrived >= wanted || arrived > 0 && arrived + already_pending(state, service, since) >= wanted {
        let is_monitored = service.rollout.as_ref().is_some_and(|it| it.counts.failed == 0);
        return if is_monitored { Verdict::Done } else { Verdict::Ready };
    }
    if let Some(reason) = given_up(state, service) {
        Verdict::Failed(reason)
    } else if failures(state, service) >= SERVICE_ATTEMPTS
        && last_failed_task(state, service, since).is_some()
    {
        Verdict::Failed(format!("its task failed {SERVICE_ATTEMPTS} times"))
    } else if is_rejected(state, service, since) {
        Verdict::Failed(format!("its task was rejected {REJECTIONS} times"))
    } else if service.spec.mode == ServiceMode::Global
        && !current_tasks(state, service).any(Task::is_runnable)
    {
        // No node is eligible.
        Verdict::Ready
    } else {
        Verdict::Starting
    }
}

/// Returns the number of slots that stay pending as they were before a release that started at `since`.
fn already_pending(state: &State, service: &Service, since: Timestamp) -> usize {
    // Deploying the same files again must not turn a failure into a success.
    if service.updated_at < since {
        return 0;
    }
    let slots = Slots::of(state, service.id);
    let pending = slots.iter().filter_map(|slot| unplaced::pending_task(state, &slot));
    let (older, newer): (Vec<&Task>, Vec<&Task>) = pending.partition(|task| task.created_at < since);
    older.len() + newer.len().min(service.rollout.as_ref().map_or(0, unplaced::allowed))
}

fn current_tasks<'a>(state: &'a State, service: &'a Service) -> impl Iterator<Item = &'a Task> {
    state.tasks_of(service.id).map(Arc::as_ref).filter(|task| task.task_version == service.task_version)
}

/// Returns whether a slot without a running task has had too many rejected ones from `since` on.
fn is_rejected(state: &State, service: &Service, since: Timestamp) -> bool {
    Slots::made_of(state.tasks_of(service.id).filter(|it| it.created_at >= since)).iter().any(|slot| {
        let states = || slot.tasks.iter().map(|task| task.status.state);
        states().filter(|it| *it == TaskState::Rejected).count() >= REJECTIONS
            && !states().any(|it| matches!(it, TaskState::Starting | TaskState::Running))
    })
}

fn has_failed(task: &Task) -> bool {
    matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
}

/// Returns why a slot whose task failed gets no other.
fn given_up(state: &State, service: &Service) -> Option<String> {
    let mut all = service.restarts.values().filter_map(|history| history.given_up.as_ref());
    let failed = all.find(|it| {
        it.task_version == service.task_version && state.task(it.task).is_none_or(|task| has_failed(task))
    })?;
    Some(format!("its task failed, and {}", failed.reason))
}

/// Returns the most failures in one slot. No single source suffices: a long attempt resets the streak, and old tasks are deleted.
fn failures(state: &State, service: &Service) -> u32 {
    let mut by_slot: BTreeMap<SlotKey, u32> = BTreeMap::new();
    for task in current_tasks(state, service).filter(|task| has_failed(task)) {
        *by_slot.entry(task.slot).or_default() += 1;
    }
    let has_one_slot = matches!(service.spec.mode, ServiceMode::ReplicatedJob { total: 1, .. });
    let of_run = service.job.as_ref().filter(|_| has_one_slot).map(|run| run.failures);
    by_slot
        .into_values()
        .chain(service.restarts.values().map(|it| it.streak))
        .chain(of_run)
        .max()
        .unwrap_or(0)
}

/// Returns the newest failed task of those created from `since` on.
pub(super) fn last_failed_task(state: &State, service: &Service, since: Timestamp) -> Option<TaskId> {
    let failed = state.tasks_of(service.id).filter(|task| has_failed(task) && task.created_at >= since);
    failed.max_by_key(|task| task.created_at).map(|task| task.id)
}

/// Returns the reason for a missed progress deadline.
pub(super) fn late(state: &State, service: &Service) -> String {
    let deadline = service.spec.update.progress_deadline;
    let mut pending = current_tasks(state, service).filter(|task| task.status.state < TaskState::Running);
    match pending.find(|task| !task.status.message.is_empty()) {
        Some(task) => format!("it was not ready within {deadline:?}: {}", task.status.message),
        None => format!("it was not ready within {deadline:?}"),
    }
}

/// Ends the retries of a failed step, which would otherwise migrate the data later, under the old code.
pub(super) fn stop_step(state: &State, service: &Service, reason: &str, now: Timestamp) -> Vec<Change> {
    let mut changes = Vec::new();
    if let Some(run) = service.job.as_ref().filter(|run| run.end.is_none()) {
        let end = Some(JobEnd { at: now, failure: Some(reason.to_owned()) });
        changes.push(Change::SetJobRun { service: service.id, run: JobRun { end, ..run.clone() } });
    }
    let is_open =
        |task: &&Task| task.desired <= DesiredState::Running && task.status.state != TaskState::Complete;
    for task in current_tasks(state, service).filter(is_open) {
        changes.push(Change::SetDesired { task: task.id, desired: DesiredState::Shutdown });
        let given_up =
            Some(GivenUp { task: task.id, task_version: task.task_version, reason: reason.to_owned() });
        let history = Some(RestartHistory { given_up, ..RestartHistory::default() });
        changes.push(Change::SetRestarts { service: service.id, slot: task.slot, history });
    }
    changes
}
