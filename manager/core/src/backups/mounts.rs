//! The tasks and slots that mount a node's copy of a volume.

use super::BackupError;
use crate::queries::host_directories::with_nested;
use crate::state::{
    State,
    derived::{
        claims::Claim,
        tasks::{holds_node, is_live, runs},
    },
    invariants::holds::Mounter,
    records::{backups::Operation, volumes::Owner},
};
use proto::model::{BackupMode, BackupPolicy, NodeId, Task, TaskId, stack::stack_of};
use std::collections::BTreeSet;

/// Returns the tasks that may have a container on a copy. Preflight tasks never start one.
pub(crate) fn tasks_using<'a>(state: &'a State, name: &str, node: NodeId) -> Vec<&'a Task> {
    let tasks = state.tasks_on(node).map(|task| &**task).filter(|task| holds_node(task) && !task.preflight);
    tasks.filter(|task| Mounter::of(state, task, node).mounts(name)).collect()
}

/// Returns the slots that run on a copy or are bound to it, with duplicates.
pub(crate) fn mounters<'a>(state: &'a State, name: &str, node: NodeId) -> Vec<Mounter<'a>> {
    let nested =
        with_nested(state, name, node).into_iter().map(|it| it.name.as_str()).filter(|it| *it != name);
    let bound =
        nested.chain([name]).flat_map(|part| state.bound_to(part, node)).filter_map(|(service, slot)| {
            Some(Mounter { state, spec: &state.service_named(service)?.spec, slot, node })
                .filter(|it| it.mounts(name))
        });
    let running = tasks_using(state, name, node).into_iter().filter(|task| is_live(task));
    bound.chain(running.map(|task| Mounter::of(state, task, node))).collect()
}

/// Returns the sorted names of the services of some slots.
pub(super) fn service_names(mounters: &[Mounter<'_>]) -> Vec<String> {
    Vec::from_iter(mounters.iter().map(|it| it.spec.name.to_string()).collect::<BTreeSet<_>>())
}

/// Returns whether one of the slots writes data to a volume that it has to find again.
pub(crate) fn keeps_data(mounters: &[Mounter<'_>], name: &str) -> bool {
    mounters
        .iter()
        .any(|it| it.mounts_of(name).any(|(_, mount)| !mount.read_only && Claim::of(mount).is_some()))
}

/// Returns the task that runs a policy's commands, or `None` if there are none, or no writer to prepare for the copy.
pub fn command_task(
    state: &State,
    name: &str,
    node: NodeId,
    policy: &BackupPolicy,
) -> Result<Option<TaskId>, BackupError> {
    let mut tasks = tasks_using(state, name, node);
    let writes =
        |task: &Task| Mounter::of(state, task, node).mounts_of(name).any(|(_, mount)| !mount.read_only);
    if !policy.has_commands() || (policy.mode != BackupMode::Dump && !tasks.iter().any(|task| writes(task))) {
        return Ok(None);
    }
    let owner = state.volume(name, node).map(|copy| &copy.owner);
    let declarer = super::policy::stored_policy(state, name, node).and_then(|it| it.stack.as_deref());
    tasks.retain(|task| {
        let (service, stack) = (task.spec.name.as_str(), stack_of(&task.spec.labels));
        let is_selected = match &policy.service {
            Some(wanted) => {
                service == wanted.as_str()
                    || stack.is_some_and(|stack| service == format!("{stack}_{wanted}"))
            }
            None => writes(task) && !task.spec.mode.is_job(),
        };
        // The owner's users set the commands, and must not run them in another stack that shares the volume.
        let is_foreign = matches!(owner, Some(Owner::Stack(owner)) if stack != Some(owner.as_str()));
        is_selected && !is_foreign && (declarer.is_none() || declarer == stack) && runs(state, task)
    });
    let first = tasks.iter().min_by_key(|task| (!is_live(task), task.slot));
    let first = first.ok_or_else(|| BackupError::NoCommandTask(name.to_owned()))?;
    if tasks.iter().any(|task| task.service != first.service) {
        return Err(BackupError::SeveralWriters(name.to_owned()));
    }
    Ok(Some(first.id))
}

/// Returns the services that mount the volumes of an operation on their sources.
pub fn mounting_services(state: &State, operation: &Operation) -> Vec<String> {
    let slots =
        operation.volumes.iter().flat_map(|it| mounters(state, &it.name, operation.part_of(it).source));
    service_names(&Vec::from_iter(slots))
}
