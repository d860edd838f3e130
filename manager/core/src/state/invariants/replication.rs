//! When a replication group holds tasks, and how it excludes volume operations.

use crate::state::{
    State,
    records::{
        backups::{self, Operation, OperationKind, Part},
        volumes::Status,
    },
};
use proto::model::{NodeId, host_path::contains};
use replication_core::{
    group::{Conversion, Group, Stage},
    pair::Phase,
};

pub(crate) fn generation(state: &State) -> u64 {
    state.cluster().map_or(0, |cluster| cluster.generation.number)
}

/// Returns whether a record predates a restore of the cluster, so that the nodes may have newer ones.
pub(crate) fn is_restored(state: &State, group: &Group) -> bool {
    group.generation < generation(state)
}

pub(crate) fn conversion(stage: Stage) -> Option<Conversion> {
    match stage {
        Stage::Entering(conversion) | Stage::Leaving(conversion) => Some(conversion),
        Stage::Inside => None,
    }
}

/// Returns whether the standby is taking over, or has not linked the volumes yet.
pub(crate) fn is_changing_roles(group: &Group) -> bool {
    group.is_switching || !group.is_linked || matches!(group.pair.phase, Phase::Handover(_))
}

/// Returns whether no task may run on a group's volume.
pub(crate) fn stops_tasks(group: &Group, stage: Stage) -> bool {
    is_changing_roles(group)
        || matches!(conversion(stage), Some(Conversion::Stopping | Conversion::Switching))
}

/// Returns whether a user has removed, replaced or left a copy.
pub(crate) fn is_given_up(state: &State, name: &str, node: NodeId) -> bool {
    state.volume(name, node).is_none_or(|copy| copy.status == Status::Abandoned)
}

/// Returns the parts in which an operation reads or replaces a volume.
fn parts_with(operation: &Operation, name: &str) -> impl Iterator<Item = Part> {
    let applies = operation.kind.touches_volumes() && operation.new_name().is_none();
    let volumes = operation.volumes.iter();
    volumes
        .filter(move |it| applies && (contains(&it.name, name) || contains(name, &it.name)))
        .map(move |it| operation.part_of(it))
}

/// Returns whether an operation reads, replaces or retires a copy.
pub(crate) fn touches(operation: &Operation, name: &str, node: NodeId) -> bool {
    parts_with(operation, name).any(|part| part.source == node || part.target == node)
}

/// Returns whether an operation needs a copy as a plain directory.
pub(crate) fn needs_directory(operation: &Operation, name: &str, node: NodeId) -> bool {
    operation.kind.switches()
        && parts_with(operation, name)
            .any(|part| part.target == node || part.source == node && operation.kind == OperationKind::Move)
}

pub(crate) fn has_running_operation(state: &State, name: &str, node: NodeId) -> bool {
    state.backups().active().any(|it| it.phase != backups::Phase::Queued && touches(it, name, node))
}

/// Returns whether an operation stays queued for a conversion or a switchover.
pub(crate) fn awaits_replication(state: &State, operation: &Operation) -> bool {
    state.backups().replication.groups.values().any(|group| {
        let node = group.pair.primary.node;
        group.volumes.iter().any(|(name, &stage)| {
            needs_directory(operation, name, node)
                || !operation.kind.switches() && stops_tasks(group, stage) && touches(operation, name, node)
        })
    })
}
