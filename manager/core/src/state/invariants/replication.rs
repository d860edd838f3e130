//! When a replication group holds tasks, and how it excludes volume operations.

use crate::state::{
    State,
    derived::claims::{mounted_name, named_sources},
    records::{
        backups::{self, Operation, OperationKind, Part},
        volumes::Status,
    },
};
use proto::model::{NodeId, SlotKey, Task, host_path::contains};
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

/// Returns the volumes of a task that are on no replicated device, and on which no other task of its slot has run.
pub(crate) fn first_mounts<'a>(state: &'a State, task: &'a Task) -> impl Iterator<Item = String> {
    let has_run = move |source: &str| {
        state.tasks_in(task.service, task.slot).any(|other| {
            other.id != task.id
                && other.status.running_at.is_some()
                && named_sources(&other.spec).any(|(it, _)| it == source)
        })
    };
    let groups = &state.backups().replication.groups;
    let is_on_device = move |name: &String| {
        groups.values().any(|it| matches!(it.volumes.get(name), Some(Stage::Inside | Stage::Leaving(_))))
    };
    state
        .claims(&task.spec)
        .filter(move |claim| claim.binds && !has_run(claim.source))
        .filter_map(move |claim| mounted_name(claim.source, &task.spec.name, task.slot))
        .filter(move |name| !is_on_device(name))
}

/// Returns whether a task's volume may be converted before the task starts. Such a task is assigned as `Ready`, and binds its
/// slot once it is prepared.
///
/// This runs when changes are applied, so it belongs to the feature level.
pub(crate) fn may_convert_first(state: &State, task: &Task) -> bool {
    let replication = &state.backups().replication;
    let policy =
        |source: &str| replication.policies.get(source).map(|it| it.enabled).or(replication.default_enabled);
    named_sources(&task.spec).any(|(source, _)| policy(source) == Some(true))
        && matches!(task.slot, SlotKey::Replica(_))
        && !task.spec.mode.is_job()
        && !task.preflight
        && first_mounts(state, task).next().is_some()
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
