//! Moves volumes to and from a group's device.

use super::{
    first_start::is_initializing,
    view::View,
    wanted::{VolumeSet, belongs, is_displaced},
};
use crate::{
    backups::{self, BackupError, mounts::tasks_using},
    state::{
        Change, State, Transaction,
        invariants::replication::{conversion, has_running_operation, needs_directory},
    },
    volumes::{self, rebinding::record_on_device},
};
use proto::model::NodeId;
use replication_core::{
    group::{
        Conversion::{Copying, Stopping, Switching},
        Stage::{self, Entering, Inside, Leaving},
    },
    messages::Location::{Device, Directory, Missing},
};
use std::collections::BTreeMap;

type Stages = BTreeMap<String, Stage>;

/// Returns the stages after the switches and removals that the primary reports, and the changes to the volumes' records.
pub(super) fn observed(view: View<'_>) -> (Stages, Vec<Change>) {
    let (state, node) = (view.state, view.primary());
    let (mut stages, mut changes) = (view.group.volumes.clone(), Vec::new());
    stages.retain(|name, stage| {
        let Some(report) = view.volume(name) else { return true };
        let is_unused = || state.volume(name, node).is_none_or(|it| volumes::users(state, it).is_empty());
        match (*stage, report.location, report.error.is_some()) {
            (Entering(Switching), Some(Device), _) => {
                changes.extend(record_on_device(state, name, node));
                *stage = Inside;
            }
            // While its record exists, a removed volume would enter again.
            (Entering(_), Some(Missing), _) | (_, Some(Missing), false) if is_unused() => {
                changes.extend(volumes::forget(state, name, node).changes);
                return false;
            }
            (Leaving(Switching), Some(Directory), _)
            | (Inside | Leaving(_), Some(Directory | Missing), false) => {
                return false;
            }
            (Entering(Switching), Some(Directory), true) | (Entering(Switching), Some(Missing), _) => {
                *stage = Entering(Copying);
            }
            (Leaving(Switching), Some(Device), true) => *stage = Leaving(Copying),
            _ => {}
        }
        true
    });
    (stages, changes)
}

/// Returns the stages after starting, canceling or advancing conversions. They may be stored only while the primary is alone.
pub(super) fn planned(view: View<'_>, sets: &[VolumeSet]) -> Stages {
    let (state, group, node) = (view.state, view.group, view.primary());
    let has = |step| group.volumes.values().any(|&stage| conversion(stage) == Some(step));
    let mut stages = group.volumes.clone();
    if has(Switching) {
        return stages;
    }
    let may_start = !has(Stopping) && view.files().is_some();
    stages.retain(|name, stage| {
        match (*stage, belongs(state, sets, group, name)) {
            (Entering(_), false) => return false,
            (Leaving(_), true) => *stage = Inside,
            (Inside, false) if may_start && !is_busy(state, name, node) => *stage = Leaving(Copying),
            _ => {}
        }
        true
    });
    for set in sets.iter().filter(|it| may_start && it.group == Some(group.id) && it.obstacle.is_none()) {
        let new = set.names.iter().filter(|name| may_enter(state, name, node));
        stages.extend(new.map(|name| (name.clone(), Entering(Copying))));
    }
    if stages == group.volumes && group.is_formatted {
        advance(view, &mut stages, has(Copying));
    }
    stages
}

/// Advances all conversions together, so that their tasks stop once.
fn advance(view: View<'_>, stages: &mut Stages, is_copying: bool) {
    let (state, node) = (view.state, view.primary());
    let names = || view.names().filter(|name| view.group.volumes.get(*name) != Some(&Inside));
    let is_copied = |name| view.volume(name).is_some_and(|it| it.is_copied && it.error.is_none());
    let may_stop = |name| is_copied(name) && !is_initializing(state, name, node, view.now);
    let next = if names().any(|name| is_busy(state, name, node)) || is_copying && !names().all(may_stop) {
        Copying
    } else if !is_copying && names().all(|name| tasks_using(state, name, node).is_empty()) {
        Switching
    } else {
        Stopping
    };
    for stage in stages.values_mut() {
        if let Entering(step) | Leaving(step) = stage {
            *step = next;
        }
    }
}

pub(super) fn may_enter(state: &State, name: &str, node: NodeId) -> bool {
    state.backups().replication.group_of(name, node).is_none()
        && !state.backups().is_retiring(name, node)
        && !is_displaced(state, name, node)
        && !is_busy(state, name, node)
}

fn is_busy(state: &State, name: &str, node: NodeId) -> bool {
    has_running_operation(state, name, node) || has_job(state, name, node)
}

/// Returns whether a job runs on a copy. If it were interrupted, it would run twice.
pub(super) fn has_job(state: &State, name: &str, node: NodeId) -> bool {
    tasks_using(state, name, node).iter().any(|task| task.spec.mode.is_job())
}

/// Fails an operation that waits for a volume which cannot leave.
pub(super) fn fail_waiting(view: View<'_>) -> Option<Transaction> {
    view.group.volumes.iter().find_map(|(name, stage)| {
        let cause = match (stage, view.files()) {
            (Leaving(_), Some(_)) => view.volume(name)?.error.as_deref()?,
            (Inside | Leaving(_), None) => view.error(view.primary())?,
            _ => return None,
        };
        let operation = view.state.backups().active().find(|it| needs_directory(it, name, view.primary()))?;
        let error = BackupError::StillReplicated { volume: name.clone(), cause: cause.to_owned() };
        backups::finish(view.state, operation.id, Some(error.to_string()), Vec::new(), view.now).ok()
    })
}
