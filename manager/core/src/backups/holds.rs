//! Holds: stopping the tasks of an operation's volumes, and ending a hold that is stuck.

use super::{
    BackupError, finish, mounts::tasks_using, phases::awaits_retirement, select::is_ready,
    status::target_names, switch::overwritten_directory,
};
use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    orchestrator::{handover::OLD_TASK_WAIT, replace},
    queries::followers::stop_time,
    queries::{contacts::Liveness, slots::SlotTasks},
    state::{
        Change, State,
        derived::{
            nodes::hostname,
            tasks::{is_live, is_lost},
        },
        invariants::{
            holds::{held_volumes, is_fenced, is_holding},
            replication::{awaits_replication, is_restored, stops_tasks},
        },
        records::{
            backups::{Operation, OperationKind, Phase},
            volumes::Status,
        },
    },
};
use proto::model::{DesiredState, IdSource, NodeId, RolloutOrder, Task, Timestamp};
use std::{collections::BTreeSet, time::Duration};

/// The limit of a final pass, which reads every changed file.
const FINAL_PASS_TIMEOUT: Duration = Duration::from_secs(6 * 3600);
/// The limit of a commit or a retirement, which only rename directories.
pub(super) const RENAME_TIMEOUT: Duration = Duration::from_secs(600);
/// How long one volume may delay the scheduled snapshot of its stack. After that, each is taken separately.
const STACK_CAPTURE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// How long a release waits for its snapshot to begin, and then for the capture.
const RELEASE_QUEUE_TIMEOUT: Duration = Duration::from_secs(30);
const RELEASE_CAPTURE_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Returns the tasks that must stop for an operation, with duplicates.
pub(super) fn held_tasks<'a>(state: &'a State, operation: &Operation) -> Vec<&'a Task> {
    held_volumes(operation)
        .flat_map(|(name, nodes)| nodes.map(|node| tasks_using(state, name, node)))
        .flatten()
        .collect()
}

/// Returns whether the nodes have confirmed the end of all tasks on an operation's volumes. Only a restore to another node
/// accepts a task on a node that is down, whose copy it gives up.
pub fn has_stopped(state: &State, operation: &Operation) -> bool {
    let is_restore = matches!(operation.kind, OperationKind::Restore { .. });
    let has_ended = |part: &Operation| {
        held_tasks(state, part).into_iter().all(|task| {
            is_restore && task.node != Some(part.target) && is_lost(state, task) && !is_live(task)
        })
    };
    is_holding(operation)
        && lost_node(state, operation).is_none()
        && operation.parts().iter().all(|part| has_ended(part))
}

/// Fails the operations that cannot continue, and replaces the tasks of held volumes. That counts as no restart.
pub(crate) fn decide(state: &State, now: Timestamp, liveness: &Liveness, ids: &mut dyn IdSource) -> Decision {
    let moment = Moment::new(now, liveness);
    let (mut decision, mut slots) = (Decision::default(), BTreeSet::new());
    for operation in state.backups().active() {
        let mut error = lost_node(state, operation).map(|node| BackupError::NodeDown(hostname(state, node)));
        if let Some((limit, timeout)) = time_limit(state, operation) {
            // Operations record the wall clock, as their schedules do.
            let since = Timestamp(operation.phase_since.0.saturating_sub(liveness.wall_ahead_ms));
            // A new leader repeats the phase's steps.
            let due = moment.due(since + limit, limit).max(moment.leader_since + limit);
            if due > now {
                decision.wake(due);
            } else {
                error = error.or(Some(timeout));
            }
        }
        if let Some(error) = error {
            // Two operations may share a set, so the next one is decided from the resulting state.
            decision.transactions.extend(
                finish(state, operation.id, Some(error.to_string()), Vec::new(), liveness.wall(now)).ok(),
            );
            decision.wake(now);
            return decision;
        }
        if is_holding(operation) {
            for task in held_tasks(state, operation).into_iter().filter(|task| is_live(task)) {
                slots.insert((task.service, task.slot));
                // An operation waits for running jobs, but not for one on a node that is down.
                if task.spec.mode.is_job() && is_lost(state, task) {
                    decision.propose(
                        None,
                        [Change::SetDesired { task: task.id, desired: DesiredState::Shutdown }],
                    );
                }
            }
        }
    }
    for task in stopped_by_replication(state).into_iter().filter(|task| is_live(task)) {
        slots.insert((task.service, task.slot));
        if task.spec.mode.is_job() && is_fenced(state, task) {
            decision.propose(None, [Change::SetDesired { task: task.id, desired: DesiredState::Shutdown }]);
        }
    }
    for (id, key) in slots {
        let Some(service) = state.service(id).filter(|it| !it.removing && !it.spec.mode.is_job()) else {
            continue;
        };
        let tasks = Vec::from_iter(state.tasks_in(id, key).map(|task| &**task));
        let slot = SlotTasks { key, tasks: &tasks };
        let (mut changes, new) = replace(state, service, &slot, RolloutOrder::StopFirst, now, ids);
        changes.push(Change::CreateTask(new));
        decision.propose(unchanged(service), changes);
    }
    decision
}

/// Returns the tasks that replication groups hold, and those on former primaries, with duplicates.
fn stopped_by_replication(state: &State) -> Vec<&Task> {
    let mut tasks = Vec::new();
    for group in state.backups().replication.groups.values() {
        for (name, &stage) in &group.volumes {
            if stops_tasks(group, stage) && !is_restored(state, group) {
                tasks.extend(tasks_using(state, name, group.pair.primary.node));
            }
            for old in state.volumes_named(name).filter(|copy| copy.status == Status::Abandoned) {
                tasks
                    .extend(tasks_using(state, name, old.node).into_iter().filter(|it| is_fenced(state, it)));
            }
        }
    }
    tasks
}

/// Returns a node that an operation needs, and that is down or removed. After its final pass, a move no longer needs the source.
fn lost_node(state: &State, operation: &Operation) -> Option<NodeId> {
    let needs_source = operation.kind == OperationKind::Move && operation.phase < Phase::Switching;
    // A snapshot that has reached one holder can still reach the others.
    let needs_target =
        operation.kind.touches_volumes() && operation.phase != Phase::Storing && !operation.rolls_forward();
    let parts = operation.volumes.iter().map(|volume| operation.part_of(volume));
    let nodes = parts.flat_map(|it| [needs_source.then_some(it.source), needs_target.then_some(it.target)]);
    nodes.flatten().find(|&node| !is_ready(state, node))
}

/// Returns how long an operation may stay in its phase, and the error after that.
fn time_limit(state: &State, operation: &Operation) -> Option<(Duration, BackupError)> {
    let timed_out = || BackupError::TimedOut(target_names(state, operation));
    match operation.phase {
        _ if operation.rolls_forward() => None,
        Phase::Queued if operation.precedes_release() => {
            Some((RELEASE_QUEUE_TIMEOUT, BackupError::Invalid("another operation was using the volumes")))
        }
        Phase::Running if operation.precedes_release() => Some((RELEASE_CAPTURE_TIMEOUT, timed_out())),
        Phase::Running if operation.is_scheduled && operation.stack.is_some() => {
            Some((STACK_CAPTURE_TIMEOUT, timed_out()))
        }
        Phase::Queued if awaits_retirement(state, operation) && !awaits_replication(state, operation) => {
            Some((RENAME_TIMEOUT, timed_out()))
        }
        Phase::Switching if overwritten_directory(state, operation).is_some() => {
            Some((FINAL_PASS_TIMEOUT, timed_out()))
        }
        Phase::Switching => Some((RENAME_TIMEOUT, timed_out())),
        Phase::Stopping if has_stopped(state, operation) => Some((FINAL_PASS_TIMEOUT, timed_out())),
        Phase::Stopping => {
            let tasks = held_tasks(state, operation).into_iter();
            let grace = tasks.map(|task| stop_time(state, task)).max()?;
            Some((
                grace.saturating_add(OLD_TASK_WAIT * 2),
                BackupError::NotStopped(operation.volumes[0].name.clone()),
            ))
        }
        Phase::Queued | Phase::Running | Phase::Storing | Phase::Finished => None,
    }
}
