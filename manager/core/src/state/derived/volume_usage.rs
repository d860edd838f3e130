//! The tasks that mount a copy of a volume, and the stack that owns it.

use super::{
    claims::{first_slot, is_host_path, mounted_name, named_sources},
    tasks::runs,
};
use crate::state::{
    State,
    records::volumes::{Contents, Owner, Status, VolumeRecord},
};
use proto::model::{NodeId, ServiceSpec, SlotKey, Task, stack::stack_of};
use std::collections::BTreeSet;

fn mounts(spec: &ServiceSpec, slot: SlotKey, name: &str) -> bool {
    named_sources(spec).any(|(source, _)| mounted_name(source, &spec.name, slot).as_deref() == Some(name))
}

/// Returns the tasks that were assigned to a copy, in any state.
pub(crate) fn tasks_on_copy<'a>(
    state: &'a State,
    name: &'a str,
    node: NodeId,
) -> impl Iterator<Item = &'a Task> {
    state.tasks_on(node).map(AsRef::as_ref).filter(move |task| mounts(&task.spec, task.slot, name))
}

/// Returns whether a task is running on a copy.
pub(crate) fn is_mounted(state: &State, copy: &VolumeRecord) -> bool {
    tasks_on_copy(state, &copy.name, copy.node).any(|task| runs(state, task))
}

/// Returns the local volumes that must already exist on an assigned task's node. Only the node can check that in time: a task
/// is replaced long before the next observation.
///
/// Host paths are exempt, since deleting the directory is the only way to remove one on purpose.
pub(crate) fn required_by(state: &State, task: &Task) -> Vec<String> {
    let (Some(node), SlotKey::Replica(_)) = (task.node, task.slot) else { return Vec::new() };
    let required = |source: &str| {
        let copy = state.volume(&mounted_name(source, &task.spec.name, task.slot)?, node)?;
        let is_expected = copy.status == Status::Used
            || state.homes_of(&task.spec, task.slot).any(|(bound, home)| bound == source && home == node);
        (is_expected && copy.contents != Contents::External).then(|| copy.name.clone())
    };
    state
        .claims(&task.spec)
        .map(|claim| claim.source)
        .filter(|source| !is_host_path(source))
        .filter_map(required)
        .collect()
}

/// Returns the owner of the other copies of a volume, or else that of the services that mount it, including `mounter`.
pub(crate) fn owner_of_new_copy(state: &State, name: &str, mounter: Option<&ServiceSpec>) -> Owner {
    if let Some(copy) = state.volumes_named(name).find(|copy| copy.owner != Owner::None) {
        return copy.owner.clone();
    }
    let specs =
        state.services().map(|service| &*service.spec).filter(|spec| mounts(spec, first_slot(spec), name));
    let stacks: BTreeSet<Option<&str>> = specs.chain(mounter).map(|spec| stack_of(&spec.labels)).collect();
    match stacks.first() {
        _ if stacks.len() > 1 => Owner::Ambiguous,
        Some(Some(stack)) => Owner::Stack((*stack).to_owned()),
        _ => Owner::None,
    }
}
