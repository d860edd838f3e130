//! The transitions of an operation, its cancellation and its failure.
//!
//! Until the switch is committed, the bindings name the source, so a failure only has to end the hold.

use super::{
    BackupError, destinations, has_stopped, holds::held_tasks, policy_of, relocation, switch::retirement,
    transaction,
};
use crate::state::{
    State, Transaction,
    derived::tasks::is_lost,
    invariants::replication::awaits_replication,
    records::backups::{
        BackupChange, BackupSet, Operation, OperationId, OperationKind, OperationVolume, Part, Phase,
        Retirement,
    },
};
use proto::model::{BackupPolicy, NodeId, Timestamp, retired::Reason};
use std::collections::BTreeSet;

/// Errors quote the output of commands, and are replicated.
const ERROR_CHARS_MAX: usize = 2000;

pub(super) fn shortened(text: String) -> String {
    text.chars().take(ERROR_CHARS_MAX).collect()
}

pub(super) fn find(state: &State, id: OperationId) -> Result<&Operation, BackupError> {
    state.backups().operation(id).ok_or_else(|| BackupError::NoOperation(id.to_string()))
}

/// Returns whether a queued operation may run: no earlier one and no replication group has its volumes,
/// and no old copy is in the way on its target.
pub fn may_begin(state: &State, operation: &Operation) -> bool {
    let is_earlier =
        |other: &Operation| other.sequence < operation.sequence && other.conflicts_with(operation);
    !state.backups().active().any(is_earlier)
        && !awaits_retirement(state, operation)
        && !awaits_replication(state, operation)
        && !awaits_after_hook(state, operation)
}

/// Returns whether a snapshot must wait for a failed one's `after` command, which would undo its own `before`.
fn awaits_after_hook(state: &State, operation: &Operation) -> bool {
    let failed = state.backups().operations.values().filter(|it| it.error.is_some() && it.has_leftovers);
    operation.kind.mode().is_some()
        && failed.flat_map(|it| it.parts()).any(|other| {
            needs_after_hook(state, &other)
                && operation.parts().iter().any(|it| other.source == it.source && other.conflicts_with(it))
        })
}

/// Returns whether a part of a failed or canceled snapshot may have run `before` without `after`. [`record_discarded`] ends that.
pub fn needs_after_hook(state: &State, operation: &Operation) -> bool {
    matches!(operation.kind, OperationKind::Snapshot { .. })
        && operation.error.is_some()
        && operation.has_leftovers
        && operation
            .names()
            .any(|name| policy_of(state, name, operation.source).is_some_and(|it| !it.after.is_empty()))
}

pub(super) fn awaits_retirement(state: &State, operation: &Operation) -> bool {
    operation.kind.touches_volumes()
        && operation
            .volumes
            .iter()
            .any(|it| state.backups().is_retiring(operation.target_name(it), operation.part_of(it).target))
}

/// Moves an operation to its next phase. The transaction is empty if it is in that phase already.
pub fn advance(
    state: &State,
    id: OperationId,
    phase: Phase,
    now: Timestamp,
) -> Result<Transaction, BackupError> {
    let operation = find(state, id)?;
    let (switches, stops) = (operation.kind.switches(), operation.kind.stops_tasks());
    let is_next = match (operation.phase, phase) {
        (from, to) if from == to => return Ok(Transaction::default()),
        (Phase::Queued, Phase::Running) => may_begin(state, operation),
        (Phase::Running, Phase::Stopping) => stops,
        (Phase::Running, Phase::Storing) => operation.kind.touches_volumes() && !stops,
        (Phase::Stopping, Phase::Storing) => !switches,
        (Phase::Stopping, Phase::Switching) => switches,
        _ => false,
    };
    if !is_next {
        return Err(BackupError::WrongPhase);
    }
    if operation.phase == Phase::Stopping && !has_stopped(state, operation) {
        return Err(BackupError::NotStopped(operation.volumes[0].name.clone()));
    }
    // Services and nodes may have changed during the copy.
    if switches && phase >= Phase::Stopping {
        operation.parts().iter().try_for_each(|part| relocation::check(state, part, now))?;
    }
    // An interrupted job would run twice.
    if phase == Phase::Stopping
        && let Some(job) = held_tasks(state, operation)
            .into_iter()
            .find(|task| task.spec.mode.is_job() && !is_lost(state, task))
    {
        return Err(BackupError::JobRunning(job.spec.name.clone()));
    }
    let has_leftovers = operation.kind.touches_volumes();
    let mut changes = vec![put(Operation { phase, phase_since: now, has_leftovers, ..operation.clone() })];
    if phase == Phase::Switching {
        changes.extend(end_superseded(state, operation, now));
    }
    Ok(transaction(changes))
}

/// Ends the restore that one takes over from. A copy that the new one replaces is not retired, which could rename the new data.
fn end_superseded(state: &State, operation: &Operation, now: Timestamp) -> Vec<BackupChange> {
    let Some(stuck) = state.backups().active().find(|it| operation.supersedes(it.id)) else {
        return Vec::new();
    };
    let is_replaced = |old: &Retirement| {
        operation.volumes.iter().any(|it| it.name == old.name && operation.part_of(it).target == old.node)
    };
    let mut changes = end(stuck, Some("another restore of the stack took over".to_owned()), Vec::new(), now);
    changes.retain(|change| !matches!(change, BackupChange::PutRetirement(old) if is_replaced(old)));
    changes
}

/// Finishes an operation, unless it has finished. A restore or move succeeds only by its [switch](super::switch()).
pub fn finish(
    state: &State,
    id: OperationId,
    error: Option<String>,
    notes: Vec<String>,
    now: Timestamp,
) -> Result<Transaction, BackupError> {
    let operation = find(state, id)?;
    if operation.is_finished() {
        return Ok(Transaction::default());
    }
    if error.is_none() && operation.kind.switches() || operation.rolls_forward() {
        return Err(BackupError::WrongPhase);
    }
    let error = error.map(shortened);
    let mut changes = record_outcome(state, operation, error.as_ref(), now);
    changes.extend(end(operation, error, notes, now));
    Ok(transaction(changes))
}

/// Makes an operation fail, without recording a problem of its volumes. The transaction is empty if it has finished.
pub fn cancel(state: &State, id: OperationId, now: Timestamp) -> Result<Transaction, BackupError> {
    let operation = find(state, id)?;
    match operation.phase {
        Phase::Finished => Ok(Transaction::default()),
        Phase::Switching => Err(BackupError::Switching),
        _ => Ok(transaction(end(operation, Some("the operation was canceled".to_owned()), Vec::new(), now))),
    }
}

/// Fails all operations of a state that may be older than the nodes' disks, and keeps every retired copy from being removed.
pub fn abandon_operations(state: &State, now: Timestamp) -> Transaction {
    let error = || Some("the cluster was restored or re-created during the operation".to_owned());
    let ended = state.backups().active().flat_map(|operation| end(operation, error(), Vec::new(), now));
    let kept = state.backups().retirements.iter().map(|it| match it.renamed_at {
        Some(_) => BackupChange::RemoveRetirement { node: it.node, keep_as: it.keep_as.clone() },
        None => BackupChange::PutRetirement(Retirement { expires: false, ..it.clone() }),
    });
    transaction(ended.chain(kept).collect())
}

/// Records that a finished operation's staging directories and dumps are gone from a node.
pub fn record_discarded(state: &State, id: OperationId, node: NodeId) -> Transaction {
    let known = state.backups().operation(id).filter(|it| nodes_with_leftovers(it).contains(&node));
    let Some(mut operation) = known.cloned() else { return Transaction::default() };
    operation.has_leftovers = nodes_with_leftovers(&operation).len() > 1;
    if let Some(scope) = &mut operation.stack {
        scope.discarded_on.insert(node);
    }
    transaction(vec![put(operation)])
}

/// Returns the nodes that may have leftovers of a finished operation.
pub fn nodes_with_leftovers(operation: &Operation) -> BTreeSet<NodeId> {
    if !operation.is_finished() || !operation.has_leftovers {
        return BTreeSet::new();
    }
    operation.parts().iter().filter(|part| part.has_leftovers).map(|part| part.target).collect()
}

/// Returns the changes that finish an operation without a switch. An interrupted one may have committed data, which no task may
/// find on a new node.
pub(crate) fn end(
    operation: &Operation,
    error: Option<String>,
    mut notes: Vec<String>,
    now: Timestamp,
) -> Vec<BackupChange> {
    let mut changes = Vec::new();
    let is_in_doubt = operation.phase == Phase::Switching && operation.new_name().is_none();
    for volume in operation.volumes.iter().filter(|_| is_in_doubt) {
        let Part { source, target, .. } = operation.part_of(volume);
        if source == target {
            let replaced = super::replaced_name(operation, volume);
            notes.push(format!(
                "if volume {replaced} exists, it has the previous data, and {} was restored",
                volume.name
            ));
        } else {
            changes.push(BackupChange::PutRetirement(retirement(operation, volume, target, Reason::Aborted)));
        }
    }
    changes.push(finished(operation, error, notes, now));
    changes
}

pub(super) fn finished(
    operation: &Operation,
    error: Option<String>,
    notes: Vec<String>,
    now: Timestamp,
) -> BackupChange {
    put(Operation { phase: Phase::Finished, phase_since: now, error, notes, ..operation.clone() })
}

/// Returns whether a volume may be the reason why a snapshot failed after its capture.
fn is_suspect(state: &State, operation: &Operation, volume: &OperationVolume) -> bool {
    let is_stored = |set: &BackupSet| {
        let taken = set.snapshot(&volume.snapshot);
        taken
            .is_some_and(|it| destinations(state, set).iter().all(|location| it.locations.contains(location)))
    };
    !volume.set.and_then(|id| state.backups().set(id)).is_some_and(is_stored)
        || policy_of(state, &volume.name, operation.part_of(volume).source)
            .is_some_and(BackupPolicy::has_commands)
}

fn record_outcome(
    state: &State,
    operation: &Operation,
    error: Option<&String>,
    now: Timestamp,
) -> Vec<BackupChange> {
    let mut changes = Vec::new();
    for volume in &operation.volumes {
        let Some(mut set) = volume.set.and_then(|id| state.backups().set(id)).cloned() else { continue };
        match operation.kind {
            // The cause may be another volume, so this one's own attempt decides.
            OperationKind::Snapshot { .. }
                if operation.stack.is_some()
                    && !operation.precedes_release()
                    && error.is_some()
                    && operation.phase < Phase::Storing =>
            {
                set.is_due_alone = operation.is_scheduled;
            }
            OperationKind::Snapshot { .. } => {
                let error =
                    error.filter(|_| operation.stack.is_none() || is_suspect(state, operation, volume));
                set.failures = if error.is_some() { set.failures.saturating_add(1) } else { 0 };
                set.error = error.cloned();
                // The delay of a retry counts from the failure, however long the attempt took.
                if error.is_some() {
                    set.attempted_at = Some(now);
                }
                if let Some(taken) = set.snapshots.iter_mut().find(|it| it.id == volume.snapshot) {
                    taken.is_pinned |= !operation.is_scheduled || operation.precedes_release();
                    set.overruns = 0;
                    set.detect_loss(now);
                }
            }
            OperationKind::Remove { all: true, .. } if error.is_none() => {
                changes.push(BackupChange::RemoveSet(set.id));
                continue;
            }
            OperationKind::Remove { .. } if !operation.is_scheduled => continue,
            OperationKind::Verify | OperationKind::Maintenance | OperationKind::Remove { .. } => {
                set.maintenance_error = error.cloned();
                set.maintenance_failures =
                    if error.is_some() { set.maintenance_failures.saturating_add(1) } else { 0 };
                if error.is_none() && set.damaged.is_empty() {
                    set.verified_at = Some(now);
                }
            }
            OperationKind::Restore { .. } | OperationKind::Move => continue,
        }
        changes.push(BackupChange::PutSet(Box::new(set)));
    }
    changes
}

fn put(operation: Operation) -> BackupChange {
    BackupChange::PutOperation(Box::new(operation))
}
