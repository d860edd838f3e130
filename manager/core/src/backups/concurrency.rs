//! How many operations run at once.
//!
//! The commands of a policy may hang, as on a database lock. They must not use up the capacity of other stacks.

use super::policy_of;
use crate::state::{
    State,
    records::{
        backups::{Operation, OperationKind, Phase},
        volumes::Owner,
    },
};
use proto::model::{BackupPolicy, NodeId, Timestamp};
use std::{cmp::Reverse, time::Duration};

/// The limits of scheduled operations. The leader's node runs restic for most of them.
const SNAPSHOTS_MAX: usize = 4;
const SNAPSHOTS_PER_NODE_MAX: usize = 2;
/// Separate from the snapshots, because a slow bucket can prolong maintenance by hours.
const MAINTENANCE_MAX: usize = 2;
/// The limit of the operations that users request.
const REQUESTED_MAX: usize = 4;
/// How long a scheduled snapshot with commands counts against other stacks. This spreads the dumps that are due together.
pub(super) const COMMAND_TURN: Duration = Duration::from_secs(15);
pub(super) const NEVER: Timestamp = Timestamp(i64::MAX);

/// Returns when a scheduled snapshot can start if no operation finishes, which may be [`NEVER`].
pub(super) fn snapshot_start(state: &State, owner: &Owner, node: NodeId) -> Timestamp {
    let running = state.backups().active().filter(|it| it.is_scheduled && it.kind.touches_volumes());
    let mut ends = Vec::from_iter(running.map(|it| {
        (
            if runs_foreign_commands(state, it, owner) { it.started_at + COMMAND_TURN } else { NEVER },
            it.volumes.iter().any(|volume| it.part_of(volume).source == node),
        )
    }));
    ends.sort_by_key(|(end, _)| Reverse(*end));
    let on_node = ends.iter().filter(|(_, is_on_node)| *is_on_node).nth(SNAPSHOTS_PER_NODE_MAX - 1);
    on_node.into_iter().chain(ends.get(SNAPSHOTS_MAX - 1)).map(|(end, _)| *end).max().unwrap_or_default()
}

/// Returns whether another scheduled operation on repositories can start.
pub(super) fn admits_maintenance(state: &State) -> bool {
    state.backups().active().filter(|it| it.is_scheduled && !it.kind.touches_volumes()).count()
        < MAINTENANCE_MAX
}

/// Returns the active operations in the order in which they get capacity. Those that have begun come first. Then the stacks take
/// turns, so that the backlog of one does not delay the others.
pub fn in_start_order<'a>(active: impl Iterator<Item = &'a Operation>) -> Vec<&'a Operation> {
    let mut by_age = Vec::from_iter(active);
    by_age.sort_by_key(|it| (it.phase == Phase::Queued, it.sequence));
    let owner = |operation: &'a Operation| operation.volumes.first().map(|volume| &volume.owner);
    let mut turns = Vec::from_iter(by_age.iter().enumerate().map(|(position, &operation)| {
        let ahead = by_age[..position].iter().filter(|it| owner(it) == owner(operation));
        ((operation.phase == Phase::Queued).then(|| ahead.count()), operation)
    }));
    turns.sort_by_key(|(turn, _)| *turn);
    turns.into_iter().map(|(_, operation)| operation).collect()
}

/// Returns whether a queued operation can start in addition to the running ones. The schedule has applied its own limits.
pub fn has_capacity(state: &State, operation: &Operation, running: &[&Operation]) -> bool {
    let Some(volume) = operation.volumes.first().filter(|_| !operation.is_scheduled) else { return true };
    let competing =
        running.iter().filter(|it| !it.is_scheduled && !runs_foreign_commands(state, it, &volume.owner));
    competing.count() < REQUESTED_MAX
}

fn runs_foreign_commands(state: &State, operation: &Operation, owner: &Owner) -> bool {
    matches!(operation.kind, OperationKind::Snapshot { .. })
        && operation.volumes.iter().any(|volume| {
            volume.owner != *owner
                && policy_of(state, &volume.name, operation.part_of(volume).source)
                    .is_some_and(BackupPolicy::has_commands)
        })
}
