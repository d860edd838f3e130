//! The switch to restored or moved data, and the retirement of the old copies.

use super::{
    BackupError,
    phases::{find, finished},
    select::is_ready,
    transaction,
};
use crate::{
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::{claims::named_sources, nodes::hostname},
        records::{
            backups::{
                BackupChange, Operation, OperationId, OperationKind, OperationVolume, Phase, Retirement,
            },
            volumes::{Status, Storage, VolumeChange, VolumeRecord},
        },
    },
    volumes::{
        check_removal,
        rebinding::{record, relocate, used_record},
    },
};
use proto::model::{
    MountKind, NodeId, Timestamp,
    host_path::{contains, is_host_path},
    retired::{RETENTION, Reason},
};
use std::collections::BTreeSet;

/// Returns the name of the volume that receives the data which a commit replaces; empty if there must be none.
pub fn replaced_name(operation: &Operation, volume: &OperationVolume) -> String {
    match operation.new_name() {
        Some(_) => String::new(),
        None => Reason::Replaced.name(&volume.name, operation.started_at),
    }
}

/// Returns the host directory that the services' mounts of a volume bind on a node.
pub fn bound_directory<'a>(state: &'a State, name: &str, node: NodeId) -> Option<&'a str> {
    let mut mounts = super::mounts::mounters(state, name, node).into_iter().flat_map(|it| it.mounts_of(name));
    mounts.find_map(|(_, mount)| match &mount.kind {
        MountKind::Volume { options, .. } => options.host_directory(),
        MountKind::Bind { .. } | MountKind::Tmpfs { .. } => None,
    })
}

/// Returns the first volume whose host directory an operation overwrites.
pub(super) fn overwritten_directory<'a>(state: &State, operation: &'a Operation) -> Option<&'a str> {
    let parts = operation.parts();
    let is_overwritten = |name: &&str| {
        parts.iter().any(|it| it.names().any(|own| own == *name) && overwrites(state, it, name))
    };
    operation.names().find(is_overwritten)
}

/// Returns whether a part of an operation overwrites the host directory of one of its volumes.
pub fn overwrites(state: &State, operation: &Operation, name: &str) -> bool {
    operation.is_in_place()
        && state.volume(name, operation.target).map_or(is_host_path(name), VolumeRecord::is_host_directory)
}

pub(super) fn retirement(
    operation: &Operation,
    volume: &OperationVolume,
    node: NodeId,
    reason: Reason,
) -> Retirement {
    Retirement {
        name: volume.name.clone(),
        node,
        owner: volume.owner.clone(),
        keep_as: reason.name(&volume.name, operation.started_at),
        expires: false,
        renamed_at: None,
    }
}

/// Finishes an operation whose volumes are all committed on their targets: rebinds their slots, and retires the sources' copies.
/// `kept` has those of the [replaced names](replaced_name) that exist, each with its node.
pub fn switch(
    state: &State,
    id: OperationId,
    kept: &[(NodeId, String)],
    now: Timestamp,
) -> Result<Transaction, BackupError> {
    let operation = find(state, id)?;
    match operation.phase {
        Phase::Switching => {}
        Phase::Finished if operation.error.is_none() => return Ok(Transaction::default()),
        _ => return Err(BackupError::WrongPhase),
    }
    if !operation.rolls_forward() && !is_ready(state, operation.target) {
        return Err(BackupError::NodeDown(hostname(state, operation.target)));
    }
    let mut switched = Switched { notes: operation.notes.clone(), ..Switched::default() };
    let (mut expect, mut lost) = (Vec::new(), Vec::new());
    for part in operation.parts() {
        let object = ObjectId::Node(part.target);
        if state.node(part.target).is_none() {
            lost.extend(part.names().map(str::to_owned));
            continue;
        }
        // Bindings to a node that was just removed would lose the data.
        expect.push(Expect { object, version: state.version_of(object) });
        switch_part(state, &part, kept, &mut switched);
    }
    let Switched { mut changes, records, notes } = switched;
    let error = (!lost.is_empty()).then(|| BackupError::RemovedInSwitch(lost.join(", ")).to_string());
    changes.push(finished(operation, error, notes, now));
    // Its plan has the bindings from before this switch.
    for successor in state.backups().active().filter(|it| it.supersedes(id)) {
        let error =
            "the earlier restore of the stack has ended meanwhile: check the data, and retry if needed";
        changes.push(finished(successor, Some(error.to_owned()), Vec::new(), now));
    }
    Ok(Transaction { expect, changes: vec![Change::ChangeBackups(changes), Change::ChangeVolumes(records)] })
}

/// The effects of a switch.
#[derive(Default)]
struct Switched {
    changes: Vec<BackupChange>,
    records: Vec<VolumeChange>,
    notes: Vec<String>,
}

fn switch_part(state: &State, operation: &Operation, kept: &[(NodeId, String)], switched: &mut Switched) {
    let Switched { changes, records, notes } = switched;
    let (source, target, is_move) =
        (operation.source, operation.target, operation.kind == OperationKind::Move);
    records.extend(volume_changes(state, operation));
    for volume in operation.volumes.iter().filter(|_| operation.new_name().is_none()) {
        let replaced = replaced_name(operation, volume);
        if kept.contains(&(target, replaced.clone())) {
            records.extend(
                record(state, &replaced, target, &volume.owner, Status::Unused).map(VolumeChange::Put),
            );
            notes.push(format!(
                "the replaced data is in volume {replaced} on node {} for 48 hours",
                hostname(state, target)
            ));
        }
        if source != target
            && let Some(copy) = state.volume(&volume.name, source).filter(|copy| !copy.is_lost(state))
        {
            let (reason, period) =
                if is_move { (Reason::Moved, " for 48 hours") } else { (Reason::Diverged, "") };
            let old = Retirement { expires: is_move, ..retirement(operation, volume, source, reason) };
            let node = hostname(state, source);
            notes.push(if copy.is_host_directory() {
                format!("the directory of {} stays on node {node}, unused; its data is now in the data directory of node {}", copy.name, hostname(state, target))
            } else {
                format!("node {node} keeps its copy as volume {}{period}", old.keep_as)
            });
            changes.push(BackupChange::PutRetirement(old));
        } else if source != target && is_host_path(&volume.name) {
            notes.push(format!(
                "the data of {} is now in the data directory of node {}; any files at that path are unused",
                volume.name,
                hostname(state, target)
            ));
        }
        if source != target {
            notes.extend(outdated_mounts_note(state, operation, &volume.name));
        }
        if let Some(mut set) = volume.set.and_then(|id| state.backups().set(id)).cloned() {
            (set.node, set.hostname) = (target, hostname(state, target));
            if !is_move {
                set.pin_newest();
                set.is_expired = false;
                let restored_at = set.snapshot(&volume.snapshot).map(|it| it.created_at);
                if set
                    .before_loss()
                    .is_some_and(|before| restored_at.is_some_and(|at| at <= before.created_at))
                {
                    set.loss = None;
                }
            }
            changes.push(BackupChange::AwaitRestore { set: set.id, is_awaited: false });
            changes.push(BackupChange::PutSet(Box::new(set)));
        }
    }
}

/// Names the mounts that reach a relocated host directory and are not redirected, such as a parent's. It omits their services,
/// because the reader may be limited to one stack.
/// Services without a task count too, since a scheduled backup job has none between its runs.
fn outdated_mounts_note(state: &State, operation: &Operation, name: &str) -> Option<String> {
    let path = if is_host_path(name) { name } else { bound_directory(state, name, operation.source)? };
    let mut outdated = BTreeSet::new();
    for service in state.services() {
        let sources = Vec::from_iter(named_sources(&service.spec).map(|(source, _)| source));
        let stays = sources.iter().copied().find(|&source| {
            (contains(source, path) || contains(path, source))
                && !operation.names().any(|moved| contains(moved, source))
        });
        outdated.extend(stays.filter(|_| !sources.contains(&name)));
    }
    (!outdated.is_empty()).then(|| {
        format!(
            "other services mount {}, which no longer shows the current files of {path}: mount {name} itself in them",
            Vec::from_iter(outdated).join(" or ")
        )
    })
}

/// Returns the changes that make the target's copies the ones that tasks use.
pub(super) fn volume_changes(state: &State, operation: &Operation) -> Vec<VolumeChange> {
    let (from, to, mut changes) = (operation.source, operation.target, Vec::new());
    for volume in &operation.volumes {
        let name = operation.target_name(volume);
        let Some(new) = used_record(state, name, to, &volume.owner) else { continue };
        if from == to || operation.new_name().is_some() {
            changes.push(VolumeChange::Put(new));
        } else {
            changes.extend(relocate(state, new, from, &|part| operation.names().any(|whole| whole == part)));
        }
    }
    changes
}

/// Returns the old copies to rename now, and the renamed ones to remove.
pub fn due_retirements(state: &State, now: Timestamp) -> Vec<&Retirement> {
    let is_due = |old: &&Retirement| match old.renamed_at {
        // Renaming a link would lose the files on the device, so they are converted back first.
        None if state.backups().replication.group_of(&old.name, old.node).is_some() => false,
        None => super::mounts::tasks_using(state, &old.name, old.node).is_empty(),
        // While the volume's new node is down, the old copy may be all that is left.
        Some(at) => {
            now.since(at) >= RETENTION
                && state
                    .volumes_named(&old.name)
                    .all(|copy| copy.status != Status::Used || is_ready(state, copy.node))
                && check_removal(state, &old.keep_as, old.node, false).is_ok()
        }
    };
    state.backups().retirements.iter().filter(|old| is_ready(state, old.node)).filter(is_due).collect()
}

/// Records that an old copy no longer has its name. `is_kept` is false if it did not exist.
pub fn record_renamed(state: &State, old: &Retirement, is_kept: bool, now: Timestamp) -> Transaction {
    if !state.backups().retirements.contains(old) {
        return Transaction::default();
    }
    let mut renamed = transaction(vec![if is_kept && old.expires {
        BackupChange::PutRetirement(Retirement { renamed_at: Some(now), ..old.clone() })
    } else {
        removal(old)
    }]);
    let kept = record(state, &old.keep_as, old.node, &old.owner, Status::Unused).filter(|_| is_kept);
    let mut records = Vec::from_iter(kept.map(VolumeChange::Put));
    if is_host_path(&old.name) {
        // The user's directory still exists. Without its record, it would be found again and attract tasks.
        let abandoned = record(state, &old.name, old.node, &old.owner, Status::Abandoned);
        records.extend(
            abandoned.map(|it| {
                VolumeChange::Put(VolumeRecord { storage: Storage::Named, is_provided: false, ..it })
            }),
        );
    } else if state.bound_to(&old.name, old.node).next().is_none() {
        // Removing a binding would let its slot start empty.
        records.push(VolumeChange::Remove { name: old.name.clone(), node: old.node, as_of: u64::MAX });
    }
    renamed.changes.push(Change::ChangeVolumes(records));
    renamed
}

/// Records that a renamed copy was removed.
pub fn record_removed(state: &State, old: &Retirement) -> Transaction {
    let mut removed = transaction(vec![removal(old)]);
    removed.changes.extend(crate::volumes::forget(state, &old.keep_as, old.node).changes);
    removed
}

fn removal(old: &Retirement) -> BackupChange {
    BackupChange::RemoveRetirement { node: old.node, keep_as: old.keep_as.clone() }
}
